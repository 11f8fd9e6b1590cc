# shellcheck shell=bash
# deb.sh - ./dev deb: builds Debian's packages, and tests them on a separate
# plain Debian (fresh.sh) that runs systemd.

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

# Builds deploy/Containerfile, with the plain Debian in place of Docker's.
test_image() {
    local store=$DEB_ROOT.images container
    local buildah=(buildah --root "$store/root" --runroot "$store/run"
        --storage-driver vfs)
    rm -rf --one-file-system "$store"
    container=$("${buildah[@]}" from scratch)
    "${buildah[@]}" add --quiet "$container" "$DEB_ROOT" / >/dev/null
    "${buildah[@]}" commit --quiet --rm "$container" plain-debian >/dev/null
    "${buildah[@]}" build --quiet --isolation chroot --pull-never \
        --build-arg BASE=localhost/plain-debian --file deploy/Containerfile \
        --tag baton build/deb >/dev/null
    container=$("${buildah[@]}" from --pull-never localhost/baton)
    "${buildah[@]}" run --isolation chroot --no-hosts "$container" -- bash -s \
        <tests/deploy/in_image.sh
    rm -rf --one-file-system "$store"
}

# Boots the Debian without a network. It runs tests/deploy/in_debian.sh, and
# ends with its exit code.
test_services() {
    local package code=0 own_unit=()
    mkdir -p "$DEB_ROOT"/srv/{new,old}
    for package in build/deb/*.deb; do
        cp "$package" "$DEB_ROOT/srv/new/"
        older_package "$package" "$DEB_ROOT/srv/old"
    done
    cp tests/deploy/in_debian.sh "$DEB_ROOT/srv/"
    cp tests/deploy/in_debian.service "$DEB_ROOT/etc/systemd/system/"
    in_debian "$DEB_ROOT" env DEBIAN_FRONTEND=noninteractive sh -ec '
        apt-get -qq update
        apt-get -qq install --no-install-recommends systemd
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
}

test_packages() {
    if ((EUID != 0)); then
        exec sudo --preserve-env="$FRESH_ENVIRONMENT" "$PWD/dev" deb --test-built
    fi
    rm -rf --one-file-system "$DEB_ROOT"
    # The packages need the libraries of the release that built them.
    make_debian "$SUITE" "$DEB_ROOT" >/dev/null ||
        fail "there is no Debian $SUITE"
    test_image
    test_services
    rm -rf --one-file-system "$DEB_ROOT"
    say "dev: the packages passed on a plain Debian $SUITE"
}

# deb [--test]. --test-built is the part of --test that needs root.
deb() {
    case ${1:-} in
    '') need_packages "${DEB_PACKAGES[@]}" ;;
    --test) need_packages "${DEB_PACKAGES[@]}" "${DEB_INSTALL_PACKAGES[@]}" ;;
    --test-built) test_packages; return ;;
    *) fail "deb takes --test only, not $1" ;;
    esac
    library_is_new || build_web
    build deb
    ls build/deb/*.deb
    [[ -n ${1:-} ]] || return 0
    lintian --allow-root --fail-on error,warning build/deb/*.deb
    say 'ok lintian'
    test_packages
}
