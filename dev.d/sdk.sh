# shellcheck shell=bash
# sdk.sh - ./dev sdk: packs the libraries of web/ and sdk/.

# @baton/socket.io contains the browser's library, and is built with its tools.
need_socket_io() {
    need_modules web
    need_modules sdk/socket.io
}

need_sdk() {
    need_packages "${SDK_PACKAGES[@]}"
    need_modules sdk/node
}

pack_sdk() {
    (($# == 0)) || fail "sdk takes no arguments"
    need_socket_io
    need_sdk
    library_is_new || build_web
    rm -rf build/sdk
    python3 sdk/pack.py build/sdk
    printf '%s\n' build/sdk/*
}
