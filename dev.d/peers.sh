# shellcheck shell=bash
# peers.sh - gets the servers that Baton is compared with, and builds their load
# generators into build/peers/.

readonly PEERS=build/peers

# build_load NAME GOPATH [FILE...]: builds a load generator in Go, with the client
# library in that folder.
build_load() {
    local sources=("$1.go" load.go "${@:3}")
    sources=("${sources[@]/#/tests/bench/peers/}")
    [[ -x $PEERS/$1 && -z $(find "${sources[@]}" -newer "$PEERS/$1") ]] ||
        GO111MODULE=off GOPATH=$2 GOCACHE=$PWD/$PEERS/go \
            go build -o "$PEERS/$1" "${sources[@]}"
}

# Debian's newest etcd is in its unstable release. If that one doesn't run with
# this machine's libc, the machine's own release provides it.
need_etcd() {
    mkdir -p "$PEERS"
    [[ -d $PEERS/etcd ]] || unpack_from sid etcd-server "$PEERS/etcd" || true
    "$PEERS/etcd/usr/bin/etcd" --version >/dev/null 2>&1 ||
        unpack_package etcd-server "$PEERS/etcd"
    need_packages golang-go golang-etcd-server-dev
    build_load etcd_load /usr/share/gocode servers.go etcd_servers.go reads.go
}

# Debian 12's NATS can't sync each write, and conda-forge has none. Debian 13's
# runs on both releases.
need_nats() {
    [[ -d $PEERS/nats ]] || unpack_from trixie nats-server "$PEERS/nats" ||
        return 1
    need_packages golang-go golang-github-nats-io-go-nats-dev
    build_load nats_load /usr/share/gocode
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
    gcc -std=c23 -D_GNU_SOURCE -DTHREADED -O2 -Wall -Wextra -Werror \
        -o "$PEERS/zookeeper_load" tests/bench/peers/zookeeper_load.c \
        -lzookeeper_mt -lpthread
}

# Only Debian's unstable release has a current go-redis. Its package depends on 2 GB
# of other sources, of which the library imports two folders. It also imports
# `slices`, which Go has only since 1.21, and x/exp had before.
need_go_redis() {
    local gopath=$PEERS/go-redis unpacked=$PEERS/go-redis.deb
    local from=$unpacked/usr/share/gocode/src to=$gopath/src
    if [[ ! -d $gopath ]]; then
        rm -rf "$unpacked"
        unpack_from sid golang-github-redis-go-redis-dev "$unpacked" || return 1
        rm -rf "$from/golang.org/x/exp"
        unpack_package golang-golang-x-exp-dev "$unpacked"
        mkdir -p "$to"/{github.com/redis/go-redis,golang.org/x/exp}
        mv "$from/github.com/redis/go-redis" "$to/github.com/redis/go-redis/v9"
        mv "$from"/github.com/{cespare,dgryski} "$to/github.com"
        mv "$from/golang.org/x/exp/slices" "$to"
        mv "$from/golang.org/x/exp/constraints" "$to/golang.org/x/exp"
        rm -r "$unpacked"
    fi
    build_load redis_load "$PWD/$gopath" reads.go
}

# Debian 12's redis-py is from 2022. Debian 13's is plain Python, and runs on both.
need_redis_py() {
    [[ -d $PEERS/redis-py ]] || unpack_from trixie python3-redis "$PEERS/redis-py"
}

need_servers() {
    mkdir -p "$PEERS"
    need_packages openssl golang-go
    need_modules sdk/node
    need_modules tests/bench
    need_newest_valkey
    (need_etcd) || say "dev: without etcd"
    (need_go_redis) || say "dev: without go-redis"
    (need_redis_py) || say "dev: without redis-py"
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
