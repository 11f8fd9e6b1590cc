# shellcheck shell=bash
# sdk.sh - ./dev sdk: packs the libraries of sdk/.

# @baton/socket.io contains the browser's library, and is built with its tools.
need_socket_io() {
    need_modules web
    library_is_new || build_web
    need_modules sdk/socket.io
}

pack_sdk() {
    (($# == 0)) || fail "sdk takes no arguments"
    need_socket_io
    mkdir -p build/sdk
    rm -f build/sdk/baton-socket.io-*.tgz
    npm pack ./sdk/socket.io --loglevel=error --pack-destination build/sdk
}
