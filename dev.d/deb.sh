# shellcheck shell=bash
# deb.sh - ./dev deb: builds Debian's packages, and tests them on a separate
# plain Debian (fresh.sh) that runs systemd. Packages fit only the release whose
# libraries they were built with.

readonly DEB_ROOT=$PWD/build/fresh/deb

# Repacks a package as an older one, with another sample of its settings.
# older_package FILE FOLDER
older_package() {
    local unpacked=$2/unpacked sample
    dpkg-deb --raw-extract "$1" "$unpacked"
    sed -i -E 's/^(Version: [^ ]*)/\1~old/; s/(libbaton1 \(= [^)]*)/\1~old/' \
        "$unpacked/DEBIAN/control"
    for sample in "$unpacked"/etc/baton/*.conf; do
        [[ ! -f $sample ]] || say '# older' >>"$sample"
    done
    dpkg-deb -Znone --build "$unpacked" "$2" >/dev/null
    rm -r "$unpacked"
}

# test_services FOLDER|TARBALL: boots the Debian without a network. It runs
# tests/deploy/in_debian.sh with these packages, and ends with its exit code.
test_services() {
    local package code=0 own_unit=()
    if [[ -d $1 ]]; then
        mkdir -p "$DEB_ROOT"/srv/{new,old}
        for package in "$1"/*.deb; do
            cp "$package" "$DEB_ROOT/srv/new/"
            older_package "$package" "$DEB_ROOT/srv/old"
        done
    else
        cp "$1" "$DEB_ROOT/srv/baton.tar.gz"
    fi
    cp tests/deploy/in_debian.sh "$DEB_ROOT/srv/"
    cp tests/deploy/in_debian.service "$DEB_ROOT/etc/systemd/system/"
    in_debian "$DEB_ROOT" env DEBIAN_FRONTEND=noninteractive sh -ec '
        apt-get -qq update
        apt-get -qq install --no-install-recommends systemd
        [ -d /srv/new ] || exec apt-get -qq install openssl
        apt-get -qq install --no-install-recommends --download-only /srv/new/*
    ' >/dev/null
    [[ -d /run/systemd/system ]] || own_unit=(--keep-unit)
    timeout 900 systemd-nspawn --quiet --directory "$DEB_ROOT" --register no \
        "${own_unit[@]}" --private-network --link-journal no --console passive \
        --boot systemd.unit=in_debian.service >"$DEB_ROOT/srv/console" 2>&1 ||
        code=$?
    cat "$DEB_ROOT/srv/output" || cat "$DEB_ROOT/srv/console"
    ((code == 0)) ||
        fail "failed in the Debian that stays in ${DEB_ROOT#"$PWD/"}/"
    rm -rf --one-file-system "$DEB_ROOT"
}

# build_in SUITE FOLDER: builds the last commit's packages on a separate Debian.
# That Debian stays, so that the next build is quick. The browser's library is
# the same on all releases, and comes from here.
build_in() {
    local root=$PWD/build/fresh/build-$1
    [[ -d $root ]] || copy_debian "$1" "$root"
    add_gcc "$root"
    share_commit "$root"
    rm -rf "$root/srv/web" "$2"
    cp -r build/web "$root/srv/"
    # shellcheck disable=SC2016 # that Debian's shell replaces them
    in_debian "$root" sh -ec '
        cd /srv
        [ -d baton ] || git init --quiet baton
        cd baton
        git fetch --quiet ../baton.bundle HEAD
        git checkout --quiet --force --detach FETCH_HEAD
        rm -rf build/web && mkdir -p build && mv ../web build/
        exec ./dev deb --here' || fail "failed in ${root#"$PWD/"}/"
    cp -r "$root/srv/baton/build/deb" "$2"
    chown -R --reference=dev "$2"
}

# test_packages SUITE FOLDER
test_packages() {
    lintian --allow-root --fail-on error,warning "$2"/*.deb
    say 'ok lintian'
    copy_debian "$1" "$DEB_ROOT"
    test_services "$2"
    say "dev: the packages passed on a plain Debian $1"
}

# deb [--test] [SUITE]. Two options are for this script: --built continues as
# root, and --here builds with the browser's library that is in build/web/.
deb() {
    local arguments=("$@") test='' built='' folder=build/deb
    while [[ ${1:-} == --* ]]; do
        case $1 in
        --test) test=1 ;;
        --built) built=1 ;;
        --here) need_packages "${DEB_PACKAGES[@]}" && build deb; return ;;
        *) fail "deb takes --test, not $1" ;;
        esac
        shift
    done
    local suite=${1:-$SUITE}
    [[ $# == 0 || $1 == bookworm || $1 == trixie ]] ||
        fail "deb takes bookworm or trixie, not $1"
    [[ $suite == "$SUITE" ]] || folder=build/deb-$suite
    if [[ -z $built ]]; then
        [[ -z $test ]] || need_packages "${DEB_INSTALL_PACKAGES[@]}"
        [[ $suite == "$SUITE" ]] || need_packages "${FRESH_PACKAGES[@]}"
        library_is_new || build_web
        [[ $suite != "$SUITE" ]] || deb --here
    fi
    [[ -z $test && $suite == "$SUITE" ]] || as_root deb --built "${arguments[@]}"
    [[ $suite == "$SUITE" ]] || build_in "$suite" "$folder"
    ls "$folder"/*.deb
    [[ -z $test ]] || test_packages "$suite" "$folder"
}
