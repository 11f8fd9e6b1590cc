# shellcheck shell=bash
# dist.sh - ./dev dist: builds the files of a release into build/dist/.
#
# The programs are linked statically, against a root of Debian's packages for
# each machine: build/portable/MACHINE/root/. Nothing of it is installed, and
# apt has lists of its own there, so this needs no root and no second
# architecture in dpkg. site_scons/portable.py links and packs.

readonly PORTABLE=$PWD/build/portable
# The current Debian, whichever this machine has: its parsers get fixes.
readonly ROOT_SUITE=trixie
# That Debian's libraries were compiled for this runtime. It is fetched without
# its dependencies, which are the sanitizers.
readonly ROOT_LIBGCC=libgcc-14-dev
# Debian's name for each machine, by the name that `uname -m` prints.
declare -rA ARCHITECTURES=([x86_64]=amd64 [aarch64]=arm64)

# The programs and the image contain parts of these.
readonly CONTAINED_PACKAGES=(
    libc6-dev libnng-dev libmbedtls-dev libprotobuf-c-dev liblmdb-dev
    libxxhash-dev liblz4-dev libjansson-dev libssl-dev libhiredis-dev
    libunistring-dev zlib1g-dev libzstd-dev libwslay-dev libllhttp-dev
    busybox-static ca-certificates
)
readonly PORTABLE_CFLAGS=(-O2 -fPIE -D_FORTIFY_SOURCE=2 -fstack-protector-strong)
readonly PORTABLE_PACKAGES=(cmake dpkg-dev)
readonly DIST_TEST_PACKAGES=(
    openssl podman runc podman-compose iptables netavark aardvark-dns
    systemd-container
)

# apt_for MACHINE ARGUMENT...: apt-get on a Debian that has no package yet.
apt_for() {
    local state=$PORTABLE/$1/apt architecture=${ARCHITECTURES[$1]}
    apt-get -qq -o "Dir::Etc::SourceList=$state/sources.list" \
        -o "Dir::Etc::SourceParts=$state/none" -o "Dir::Cache=$state" \
        -o "Dir::State::Lists=$state/lists" -o "Dir::State::Status=$state/status" \
        -o "APT::Architecture=$architecture" -o "APT::Architectures=$architecture" \
        -o Dir::Cache::pkgcache=pkgcache.bin -o Acquire::GzipIndexes=false \
        -o Acquire::Languages=none -o Debug::NoLocking=true \
        -o "APT::Sandbox::User=$(id -un)" "${@:2}"
}

# update_lists MACHINE
update_lists() {
    local state=$PORTABLE/$1/apt main security kind
    local key='[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]'
    [[ -n $(debian_address .) ]] || apt update
    main=$(debian_address '^[a-z]+$')
    security=$(debian_address '-security$')
    mkdir -p "$state"/{lists,archives}/partial "$state/none"
    : >"$state/status"
    for kind in deb deb-src; do
        say "$kind $key $main $ROOT_SUITE main"
        say "$kind $key $main $ROOT_SUITE-updates main"
        [[ -z $security ]] || say "$kind $key $security $ROOT_SUITE-security main"
    done >"$state/sources.list"
    apt_for "$1" update
}

# compiler_for MACHINE: prints the command that compiles with only the headers of
# that machine's root. Debian 12 and 13 have no GCC 16 for other machines.
compiler_for() {
    if [[ $1 == "$(uname -m)" ]]; then
        say "gcc -nostdinc -iwithprefix include" \
            "-idirafter =/usr/include/$1-linux-gnu -idirafter =/usr/include"
    else
        say "$CLANG --target=$1-linux-gnu"
    fi
}

# build_curl MACHINE: Debian's libcurl.a needs Kerberos, which has no static
# library. This one has Debian's patches, and only HTTP/1.1 with OpenSSL. It
# leaves the search for the system's authorities to transport/portable.c.
build_curl() {
    local root=$PORTABLE/$1/root
    local libraries=$root/usr/lib/$1-linux-gnu compiler flags
    read -r compiler flags < <(compiler_for "$1")
    cmake -S curl -B curl/made -Wno-dev \
        -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_TOOLCHAIN_FILE=/dev/null \
        -DCMAKE_C_COMPILER="$compiler" -DCMAKE_SYSROOT="$root" \
        -DCMAKE_C_FLAGS="${PORTABLE_CFLAGS[*]} $flags" \
        -DCMAKE_EXE_LINKER_FLAGS="-B$libraries -Wl,-rpath-link,$libraries" \
        -DCMAKE_INSTALL_PREFIX="$root/usr" -DCMAKE_INSTALL_LIBDIR="$libraries" \
        -DOPENSSL_SSL_LIBRARY="$libraries/libssl.so" \
        -DOPENSSL_CRYPTO_LIBRARY="$libraries/libcrypto.so" \
        -DCURL_USE_OPENSSL=ON -DHTTP_ONLY=ON -DHAVE_POLL_FINE=1 \
        -DCURL_CA_{BUNDLE,PATH}=none -DCURL_CA_FALLBACK=ON \
        -DBUILD_{SHARED_LIBS,CURL_EXE,TESTING,EXAMPLES}=OFF \
        -DBUILD_{LIBCURL,MISC}_DOCS=OFF -DENABLE_{,CURL_}MANUAL=OFF \
        -DCURL_{ZLIB,BROTLI,ZSTD,USE_LIBPSL,USE_LIBSSH2,USE_PKGCONFIG}=OFF \
        -DUSE_{LIBIDN2,NGHTTP2}=OFF \
        -DCURL_DISABLE_{ALTSVC,COOKIES,DOH,HSTS,NETRC,NTLM}=ON &&
        make -C curl/made -j "$(nproc)" install &&
        install -D curl/debian/copyright "$root/usr/share/doc/curl/copyright"
}

# build_wslay MACHINE
build_wslay() {
    local root=$PORTABLE/$1/root
    $(compiler_for "$1") --sysroot="$root" "${PORTABLE_CFLAGS[@]}" \
        -DHAVE_ARPA_INET_H -c wslay/lib/*.c &&
        "$1-linux-gnu-ar" rcsD "$root/usr/lib/$1-linux-gnu/libwslay.a" ./*.o
}

# build_libraries MACHINE: those of which Debian has no suitable static one.
build_libraries() (
    mkdir "$PORTABLE/$1/sources" && cd "$PORTABLE/$1/sources" &&
        dpkg-source --no-copy --extract ../packages/curl_*.dsc curl &&
        dpkg-source --no-copy --extract ../packages/wslay_*.dsc wslay &&
        build_wslay "$1" && build_curl "$1"
)

# Prints the files that a root would be made of today.
root_files() {
    {
        apt_for "$1" install --print-uris --no-install-recommends \
            -o "Dir::Cache::Archives=$PORTABLE/$1/apt/none" \
            "${CONTAINED_PACKAGES[@]}" &&
            apt_for "$1" source --print-uris curl
    } | awk '/^'\''/ { print $2 }' | sort
}

# make_root MACHINE: does nothing if the root has Debian's newest packages.
make_root() {
    local folder=$PORTABLE/$1 wanted package
    wanted=$(update_lists "$1" >&2 && root_files "$1") ||
        fail "apt-get could not list Debian's packages for $1, as it says above"
    compiler_for "$1" >"$folder/compiler"
    [[ ! -f $folder/made-of || $wanted != "$(<"$folder/made-of")" ]] || return 0
    say "dev: fetching Debian's libraries for $1"
    rm -rf "$folder"/{made-of,packages,root,sources}
    mkdir -p "$folder/packages" "$folder/root"
    (
        cd "$folder/packages" &&
            apt_for "$1" install --yes --download-only --no-install-recommends \
                -o "Dir::Cache::Archives=$PWD" "${CONTAINED_PACKAGES[@]}" &&
            apt_for "$1" download "$ROOT_LIBGCC" &&
            apt_for "$1" source --download-only curl wslay
    ) >/dev/null || fail "apt-get could not download them, as it says above"
    for package in "$folder"/packages/*.deb; do
        dpkg-deb --vextract "$package" "$folder/root" >"$package.files"
    done
    # The libc's linker scripts name these, which base-files would bring.
    ln -s usr/lib usr/lib64 "$folder/root/"
    build_libraries "$1" >"$folder/log" 2>&1 ||
        fail "a library did not build: see ${folder#"$PWD/"}/log"
    rm -r "$folder/sources"
    say "$wanted" >"$folder/made-of"
}

# copyleft_sources MACHINE: prints SOURCE=VERSION for the packages whose licences
# require their sources.
copyleft_sources() {
    local package
    for package in "$PORTABLE/$1"/packages/{libc6-dev,libunistring-dev,busybox-static}_*.deb; do
        # shellcheck disable=SC2016 # dpkg-deb replaces them
        dpkg-deb --showformat '${source:Package}=${source:Version},${Built-Using}\n' \
            --show "$package"
    done | tr -d ' ()' | tr , '\n' | grep . | sort -u
}

# pack_sources FILE MACHINE...: fails if Debian's archive lacks one of them.
pack_sources() (
    local folder=$PORTABLE/sources source machine
    rm -rf "$folder" && mkdir "$folder" &&
        git archive --prefix=baton/ --output "$folder/baton.tar.gz" HEAD &&
        cd "$folder" || return 1
    for machine in "${@:2}"; do
        for source in $(copyleft_sources "$machine"); do
            apt_for "$machine" source --download-only "$source" >/dev/null || return 1
        done
    done
    tar --create --file "$1" --owner 0 --group 0 --transform 's|^|sources/|' -- *
)

# pack_folder FOLDER NAME FILE: in the archive, the folder is called NAME. Helm
# takes only files.
pack_folder() {
    find "$1" -type f -printf '%P\0' | LC_ALL=C sort --zero-terminated |
        tar --create --gzip --file "build/dist/$3" --owner 0 --group 0 \
            --transform "s|^|$2/|" --directory "$1" --null --files-from -
}

# build_dist NATIVE: 1 builds for this machine alone, and 0 for both.
build_dist() {
    local machine version compilers=() machines=("${!ARCHITECTURES[@]}")
    (($1 == 0)) || machines=("$(uname -m)")
    for machine in "${machines[@]}"; do
        [[ $machine == "$(uname -m)" ]] ||
            compilers+=("$CLANG" "binutils-${machine/_/-}-linux-gnu")
    done
    need_packages "${BUILD_PACKAGES[@]}" "${PORTABLE_PACKAGES[@]}" git \
        "${compilers[@]}"
    for machine in "${machines[@]}"; do
        make_root "$machine"
    done
    pack_sdk
    build_site
    rm -rf build/dist
    build "native=$1" dist
    version=$(cd site_scons && python3 -B -c 'import version; print(version.VERSION)')
    cp build/sdk/*.{tgz,whl} build/dist/
    pack_folder build/sdk/go go "baton-$version-go.tar.gz"
    pack_folder build/site "baton-$version-site" "baton-$version-site.tar.gz"
    pack_folder deploy/helm baton "baton-$version-chart.tgz"
    pack_sources "$PWD/build/dist/baton-$version-sources.tar" "${machines[@]}" ||
        say "dev: the sources are incomplete, as it says above. You may use these" \
            "files, but the LGPL and the GPL forbid publishing them without the sources"
    (cd build/dist && files=(*) && sha256sum -- "${files[@]}" >SHA256SUMS && ls -sh1 -- *)
}

# Only qemu's files are taken, because its package would register it with the
# kernel. Debian 13 has the static program in qemu-user.
need_qemu() {
    local package=qemu-user
    [[ $SUITE != bookworm ]] || package=qemu-user-static
    [[ -d $PORTABLE/qemu ]] || unpack_package "$package" "$PORTABLE/qemu"
}

# dist [--native] [--test]. --test-built is the part of --test that needs root.
dist() {
    local release option native=0 mode=build
    for option in "$@"; do
        case $option in
        --native) native=1 ;;
        --test | --test-built) mode=$option ;;
        *) fail "dist takes --native and --test, not $option" ;;
        esac
    done
    [[ $mode == --test-built ]] || build_dist "$native"
    [[ $mode != build ]] || return 0
    if [[ $mode == --test ]]; then
        need_node "${DIST_TEST_PACKAGES[@]}" "${FRESH_PACKAGES[@]}" \
            "${FAULT_PACKAGES[@]}"
        need_browser chromium
        ((native)) || need_qemu
        # For the plain Debians. Their own npm would bring 400 packages.
        [[ -d $PORTABLE/node ]] || npm install --prefix "$PORTABLE/node" \
            --no-audit --no-fund --loglevel=error "node@$NODE_VERSION" npm
        # That Node.js needs this library.
        unpack_package libatomic1 "$PORTABLE/node/node_modules/.libatomic"
    fi
    as_root dist "$@" --test-built
    copy_debian trixie "$DEB_ROOT"
    test_services build/dist/baton-*-linux-"$(uname -m)".tar.gz
    for release in bookworm trixie; do
        copy_debian "$release" "$PWD/build/fresh/dist-$release"
    done
    # The libraries are installed with the Node.js of the plain Debians, too.
    PATH=$PORTABLE/node/node_modules/.bin:$PATH NATIVE_ONLY=$native \
        BATON_BIN=$PORTABLE/$(uname -m)/bin python3 -B tests/deploy/dist_test.py
}

# rename [KIND NAME]
rename() {
    need_packages python3 git
    python3 -B site_scons/owned_names.py "$@"
}

# The chart's tests, with Helm and Kubernetes' API server from conda-forge.
chart() {
    [[ $# == 0 || $* == --test ]] || fail "chart takes --test only, not $1"
    local folder=$PWD/build/kubernetes
    if [[ ! -x $folder/bin/helm ]]; then
        if ! command -v micromamba >/dev/null; then
            say "dev: skipped, because Helm and Kubernetes come from conda-forge," \
                "and there is no micromamba"
            return 0
        fi
        micromamba create -q -y -p "$folder" -c conda-forge kubernetes-helm \
            kubernetes-server kubernetes-client etcd
    fi
    export PATH=$PATH:$folder/bin
    need_packages python3
    (($# > 0)) || exec python3 -B tests/deploy/chart.py
    need_packages "${FAULT_PACKAGES[@]}"
    need_modules tests/deploy
    build bin
    exec python3 -B tests/deploy/chart_test.py
}
