# shellcheck shell=bash
# peers.sh - gets the servers that Baton is compared with, and builds their load
# generators into build/peers/.

readonly PEERS=build/peers

# build_load NAME PACKAGE [FILE...]: builds a load generator in Go, with Debian's
# package of the client library.
build_load() {
    local sources=("$1.go" load.go "${@:3}")
    sources=("${sources[@]/#/tests/bench/peers/}")
    need_packages golang-go "$2"
    [[ -x $PEERS/$1 && -z $(find "${sources[@]}" -newer "$PEERS/$1") ]] ||
        GO111MODULE=off GOPATH=/usr/share/gocode GOCACHE=$PWD/$PEERS/go \
            go build -o "$PEERS/$1" "${sources[@]}"
}

# Debian's newest etcd is in its unstable release. If that one doesn't run with
# this machine's libc, the machine's own release provides it.
need_etcd() {
    mkdir -p "$PEERS"
    [[ -d $PEERS/etcd ]] || unpack_from sid etcd-server "$PEERS/etcd" || true
    "$PEERS/etcd/usr/bin/etcd" --version >/dev/null 2>&1 ||
        unpack_package etcd-server "$PEERS/etcd"
    build_load etcd_load golang-etcd-server-dev servers.go etcd_servers.go
}

# Debian 12's NATS can't sync each write, and conda-forge has none. Debian 13's
# runs on both releases.
need_nats() {
    [[ -d $PEERS/nats ]] || unpack_from trixie nats-server "$PEERS/nats" ||
        return 1
    build_load nats_load golang-github-nats-io-go-nats-dev
}

# from_conda_forge NAME PROGRAM[=VERSION]: installs it into build/NAME/bin.
from_conda_forge() {
    [[ ! -x build/$1/bin/${2%=*} ]] || return 0
    command -v micromamba >/dev/null &&
        micromamba create -q -y -p "$PWD/build/$1" -c conda-forge "$2"
}

# The goal for reads is Valkey 9, and Debian 13 has version 8.
need_newest_valkey() {
    from_conda_forge valkey valkey-server=9 || true
    need_valkey
}

need_zookeeper() {
    need_packages default-jre-headless libzookeeper-java libzookeeper-mt-dev
    gcc -std=c11 -D_GNU_SOURCE -DTHREADED -O2 -Wall -Wextra -Werror \
        -o "$PEERS/zookeeper_load" tests/bench/peers/zookeeper_load.c \
        -lzookeeper_mt -lpthread
}

need_servers() {
    need_packages openssl golang-go
    (need_etcd) || say "dev: without etcd"
}

need_apps() {
    need_packages openssl
    need_browser chromium
    need_modules tests/bench
    need_modules web
    library_is_new || build_web
    from_conda_forge bun bun || command -v bun >/dev/null ||
        say "dev: without Bun"
}

# Where one can't be had, the comparison leaves it out and says so.
need_peers() {
    mkdir -p "$PEERS"
    need_packages openssl
    (need_etcd) || say "dev: without etcd"
    (need_zookeeper) || say "dev: without ZooKeeper"
    (need_packages redis-server) || say "dev: without Redis"
    (need_nats) || say "dev: without NATS"
    need_newest_valkey
    (need_proxies) || say "dev: without nginx, and ZooKeeper's HAProxy"
    (need_packages wrk) || say "dev: without HTTP"
    if (need_modules tests/bench); then
        need_node # for its PATH
    else
        say "dev: without Node.js"
    fi
}
