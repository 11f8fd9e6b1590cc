# shellcheck shell=bash
# packages.sh - installs what a verb needs: Debian packages, Node.js, and the
# npm packages that build and test the browser's library.
#
# If something can't be installed, the verb ends with a message that has the
# command to run.

# Debian 12 has version 18, and Debian 13 has 20.
readonly NODE_VERSION=26
readonly NODE_FOLDER=build/node

# Prints the given packages that aren't installed, one a line.
missing_packages() {
    local package installed
    # dpkg-query fails for unknown packages, but still lists the others.
    installed=$(dpkg-query -W -f '<${Package} ${db:Status-Status}>' "$@" \
        2>/dev/null || true)
    for package in "$@"; do
        [[ $installed == *"<$package installed>"* ]] || say "$package"
    done
}

# Waits for other runs of apt: a new machine updates itself.
apt() {
    local command=(env DEBIAN_FRONTEND=noninteractive apt-get
        -o DPkg::Lock::Timeout=300 "$@")
    ((EUID == 0)) || command=(sudo "${command[@]}")
    "${command[@]}"
}

has_apt() {
    command -v dpkg-query >/dev/null
}

# On another system, this header or program stands for a Debian package. Nothing:
# the system has it anyway. Packages without an entry are named as their program.
declare -rA SIGNS=(
    [libc6-dev]=stdio.h [libprotobuf-c-dev]=protobuf-c/protobuf-c.h
    [libprotobuf-dev]=google/protobuf/descriptor.proto [libnng-dev]=nng/nng.h
    [liblmdb-dev]=lmdb.h [libxxhash-dev]=xxhash.h [liblz4-dev]=lz4.h
    [libjansson-dev]=jansson.h [libssl-dev]=openssl/ssl.h [zlib1g-dev]=zlib.h
    [libhiredis-dev]=hiredis/hiredis.h [libcurl4-openssl-dev]=curl/curl.h
    [libunistring-dev]=uninorm.h [libwslay-dev]=wslay/wslay.h
    [libllhttp-dev]=llhttp.h [libcmocka-dev]=cmocka.h [ca-certificates]=''
    [protobuf-c-compiler]=protoc-c [protobuf-compiler]=protoc [nodejs]=node
    [golang-go]=go [gcc]=${CC:-gcc}
)

# has_sign SIGN: without a compiler, no header counts as present.
has_sign() {
    if [[ $1 == *.* && $1 != "${CC:-}" ]]; then
        # shellcheck disable=SC2086 # both may have several words
        printf '#if !__has_include(<%s>)\n#error\n#endif\n' "$1" |
            ${CC:-gcc} ${CFLAGS:-} -E - &>/dev/null
    else
        [[ -z $1 ]] || command -v "${1%% *}" >/dev/null
    fi
}

# Fails with a list if a system without apt lacks something of these packages.
check_by_hand() {
    local package sign lacking=''
    for package in "$@"; do
        sign=${SIGNS[$package]-$package}
        has_sign "$sign" ||
            lacking+=$(printf '\n  %-34s Debian has it in %s' "$sign" "$package")
    done
    [[ -z $lacking ]] ||
        fail "this system has no apt. Install these headers and programs with" \
            "its own tools, and run this again:$lacking"
}

need_packages() {
    (($# > 0)) || return 0
    if ! has_apt; then
        check_by_hand "$@"
        return
    fi
    local missing
    mapfile -t missing < <(missing_packages "$@")
    ((${#missing[@]} > 0)) || return 0
    local install=(install --yes --no-install-recommends "${missing[@]}")
    local by_hand="apt-get update && apt-get ${install[*]}"
    ((EUID == 0)) || command -v sudo >/dev/null ||
        fail "Debian packages are missing, and there is no sudo to install" \
            "them; run this as root: $by_hand"
    say "dev: these Debian packages are missing: ${missing[*]}"
    ((EUID == 0)) || say "dev: sudo may ask for your password"
    apt --version >/dev/null ||
        fail "sudo does not let you install packages; run this as root:" \
            "$by_hand"
    # Old lists may still work, but give old versions. One source that doesn't
    # answer fails the update, and needn't stop the others.
    say "dev: fetching Debian's lists of packages"
    apt update || true
    apt "${install[@]}" ||
        fail "apt-get could not install them, as it says above. When it" \
            "reaches Debian's packages, run this as root: $by_hand"
}

# unpack_package PACKAGE FOLDER: for a package that would do too much, such as
# starting a server. Only its files are taken, which needs no root.
unpack_package() {
    local folder
    folder=$(mktemp -d)
    if ! (cd "$folder" && apt-get download "$1"); then
        say "dev: fetching Debian's lists of packages"
        { apt update && (cd "$folder" && apt-get download "$1"); } ||
            fail "apt-get could not download $1, as it says above"
    fi
    mkdir -p "$2"
    dpkg-deb -x "$folder/$1"_*.deb "$2"
    rm -r "$folder"
}

# unpack_from SUITE PACKAGE FOLDER: the same from another release of Debian. It
# uses apt with lists of its own, which needs no root. The package's dependencies
# come along, since it may need the suite's libc.
unpack_from() {
    local release=$1 wanted=$2 folder=$3 address work package unpacked=1
    address=$(debian_address '^[a-z]+$')
    [[ -n $address ]] || return 1
    work=$(mktemp -d)
    chmod 755 "$work"
    mkdir -p "$work"/{lists,archives}/partial "$work/none"
    : >"$work/status"
    say "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]" \
        "$address $release main" >"$work/sources.list"
    local apt_get=(apt-get -qq -o "Dir::Etc::SourceList=$work/sources.list"
        -o "Dir::Etc::SourceParts=$work/none" -o "Dir::Cache=$work"
        -o "Dir::State::Lists=$work/lists" -o "Dir::State::Status=$work/status"
        -o Acquire::Languages=none -o Debug::NoLocking=true)
    if "${apt_get[@]}" update && "${apt_get[@]}" install --yes --download-only \
        --no-install-recommends "$wanted"; then
        unpacked=0
        mkdir -p "$work/root"
        for package in "$work"/archives/*.deb; do
            dpkg-deb -x "$package" "$work/root" || unpacked=1
        done
    fi
    ((unpacked != 0)) || mv "$work/root" "$folder"
    rm -r "$work"
    return "$unpacked"
}

# Debian 12 has llhttp only as C sources in node-llhttp, and installing that
# package would install Node.js.
need_llhttp() {
    [[ $SUITE != bookworm || -d build/llhttp/usr/share/llhttp ]] ||
        unpack_package node-llhttp build/llhttp
}

# Debian 12 has promtool in the package prometheus, and Debian 13 in its own.
need_prometheus() {
    local name
    for name in prometheus promtool; do
        [[ -x build/prometheus/usr/bin/$name ]] ||
            unpack_package "$name" build/prometheus
    done
}

# The proxies of docs/operate/relays.md. The libraries that they need differ between
# Debian's releases.
need_proxies() {
    local name libraries
    for name in nginx haproxy; do
        ! "build/proxies/usr/sbin/$name" -v &>/dev/null || continue
        unpack_package "$name" build/proxies
        mapfile -t libraries < <(dependencies_of ^lib "$name")
        need_packages "${libraries[@]}"
    done
}

# dependencies_of PATTERN PACKAGE...: prints their direct dependencies that match.
dependencies_of() {
    apt-cache depends "${@:2}" |
        awk -v wanted="$1" '$1 ~ /Depends:$/ && $2 ~ wanted { print $2 }'
}

# For examples/kit/postgres.sh. Installing PostgreSQL would start a server, and
# bring LLVM, which only its JIT compiler needs.
need_postgres() {
    local folder=build/postgres server libraries
    ! { "$folder/bin/postgres" -V && "$folder/bin/psql" -V; } &>/dev/null ||
        return 0
    has_apt || fail "this system has no apt. Install PostgreSQL with its own" \
        "tools, and link $folder/bin to the folder that has its initdb and psql"
    apt-cache show postgresql &>/dev/null || apt update || true
    server=$(dependencies_of '^postgresql-[0-9]+$' postgresql) ||
        fail "apt knows no package postgresql; run this as root: apt-get update"
    local version=${server#*-} client=${server/-/-client-}
    rm -rf "$folder"
    unpack_package "$server" "$folder"
    unpack_package "$client" "$folder"
    mapfile -t libraries < <(dependencies_of ^lib "$server" "$client" |
        grep -v ^libllvm)
    need_packages tzdata "${libraries[@]}"
    rm -rf "$folder/usr/lib/postgresql/$version/lib/bitcode" \
        "$folder/usr/share/locale"
    ln -s "usr/lib/postgresql/$version/bin" "$folder/bin"
}

# The schedulers of docs/build/schedulers.md. Installing cron would start it.
need_schedulers() {
    need_packages "${SCHEDULER_PACKAGES[@]}"
    [[ -x build/cron/usr/sbin/cron ]] || unpack_package cron build/cron
    need_modules tests/schedulers
}

# Debian 12 has no Valkey. Where none can be had, its test is skipped.
need_valkey() {
    local folder=$PWD/build/valkey
    if command -v valkey-server >/dev/null ||
        [[ -x $folder/bin/valkey-server ]]; then
        return 0
    fi
    if apt-cache show valkey-server >/dev/null 2>&1; then
        (need_packages valkey-server) && return 0
    fi
    if command -v micromamba >/dev/null; then
        micromamba create -q -y -p "$folder" -c conda-forge valkey-server &&
            return 0
    fi
    say "dev: without Valkey"
}

# True if `node` in PATH is recent enough and there is an npm.
node_is_recent() {
    local version
    command -v npm >/dev/null && version=$(node --version 2>/dev/null) &&
        [[ $version =~ ^v([0-9]+)\. ]] && ((BASH_REMATCH[1] >= NODE_VERSION))
}

# need_node [PACKAGE...]: installs these packages, too. Afterwards `node` is
# recent enough for this script and everything that it starts.
need_node() {
    local packages=("$@") path=$PATH
    local own=$PWD/$NODE_FOLDER/node_modules/.bin
    # Debian's npm conflicts with a Node.js from another source, which has its
    # own.
    { command -v node && command -v npm; } >/dev/null || packages+=(nodejs npm)
    need_packages "${packages[@]}"
    ! node_is_recent || return 0
    export PATH=$own:$path
    ! node_is_recent || return 0
    local install=(npm install --prefix "$NODE_FOLDER" --no-save
        --no-package-lock "node@$NODE_VERSION")
    say "dev: Node.js $NODE_VERSION or later is needed, this machine has" \
        "$(PATH=$path node --version): installing it into $NODE_FOLDER/"
    rm -rf "$NODE_FOLDER"
    mkdir -p "$NODE_FOLDER"
    PATH=$path "${install[@]}" --no-audit --no-fund --loglevel=error ||
        fail "npm could not install it, as it says above. When npm reaches" \
            "its registry, run: ${install[*]}"
    node_is_recent || fail "$own/node does not run here; install a Node.js" \
        "of $NODE_VERSION or later yourself, in a folder that PATH names"
}

# need_browser chromium|firefox|webkit|all
need_browser() {
    local packages=()
    if [[ $1 =~ ^(chromium|all)$ ]] && ! command -v "${CHROMIUM:-chromium}"; then
        packages+=(chromium)
    fi >/dev/null
    if [[ $1 =~ ^(firefox|all)$ ]] && ! command -v "${FIREFOX:-firefox-esr}"; then
        packages+=(firefox-esr)
    fi >/dev/null
    [[ ! $1 =~ ^(webkit|all)$ ]] || packages+=("${WEBKIT_PACKAGES[@]}")
    need_packages "${packages[@]}"
}

# need_modules FOLDER: installs npm packages, which are only for building and
# testing.
need_modules() {
    need_node "${WEB_PACKAGES[@]}"
    if [[ ! $1/node_modules/.package-lock.json -nt $1/package-lock.json ]]; then
        npm --prefix "$1" ci --no-audit --no-fund --loglevel=error ||
            fail "npm could not install what $1/ needs, as it says above." \
                "When npm reaches its registry, run: npm --prefix $1 ci"
        touch "$1/node_modules/.package-lock.json"
    fi
}
