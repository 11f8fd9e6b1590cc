# shellcheck shell=bash
# peers.sh - gets the servers that Baton is compared with, and builds their load
# generators into build/peers/.

readonly PEERS=build/peers

# Debian has etcd's client library in Go.
need_etcd() {
    need_packages golang-go golang-etcd-server-dev
    [[ -x $PEERS/usr/bin/etcd ]] || unpack_package etcd-server "$PEERS"
    if [[ ! $PEERS/etcd_load -nt tests/bench/peers/etcd_load.go ]]; then
        GO111MODULE=off GOPATH=/usr/share/gocode GOCACHE=$PWD/$PEERS/go \
            go build -o "$PEERS/etcd_load" tests/bench/peers/etcd_load.go
    fi
}

need_zookeeper() {
    need_packages default-jre-headless libzookeeper-java libzookeeper-mt-dev
    gcc -std=c11 -D_GNU_SOURCE -DTHREADED -O2 -Wall -Wextra -Werror \
        -o "$PEERS/zookeeper_load" tests/bench/peers/zookeeper_load.c \
        -lzookeeper_mt -lpthread
}

# Where one can't be had, the comparison leaves it out and says so.
need_peers() {
    mkdir -p "$PEERS"
    (need_etcd) || say "dev: without etcd"
    (need_zookeeper) || say "dev: without ZooKeeper"
    (need_packages redis-server) || say "dev: without Redis"
}
