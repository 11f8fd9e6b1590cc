#!/usr/bin/env bash
# run.sh [OP ...] - measures the figures of tests/bench/README.md: three nodes and
# the load on this machine, release build, default durability. `run.sh relay` is
# about relays (relay.py), `run.sh peers` compares with other services
# (peers/compare.py), `run.sh servers` the libraries with their rivals
# (peers/servers.py), `run.sh growth` measures large clusters (growth.py),
# `run.sh neighbours` a relay beside other relays (neighbours.py),
# `run.sh users` the shared data of a million users (users.py),
# `run.sh million` those users with their devices (million.py).
# `run.sh tenants` measures a tenant beside another at its quotas (quotas.py).
# `run.sh rooms` compares a room of 1,000 users with Socket.IO's (rooms.py).
# `run.sh regions` measures nodes that are far apart (regions.py).
# `run.sh apps` measures the library's calls by default (apps/apps.py).
# TMPDIR sets the disk for the nodes' data.
set -euo pipefail
cd "$(dirname "$0")/../.."
if [[ ${1:-} == relay ]]; then
    shift
    exec python3 tests/bench/relay.py "$@"
fi
if [[ ${1:-} == rooms ]]; then
    exec python3 tests/bench/rooms.py
fi
if [[ ${1:-} == peers ]]; then
    shift
    exec python3 tests/bench/peers/compare.py "$@"
fi
if [[ ${1:-} == servers ]]; then
    shift
    exec python3 tests/bench/peers/servers.py "$@"
fi
if [[ ${1:-} == apps ]]; then
    shift
    exec python3 tests/bench/apps/apps.py "$@"
fi
if [[ ${1:-} == growth ]]; then
    shift
    exec python3 tests/bench/growth.py "$@"
fi
if [[ ${1:-} == users ]]; then
    shift
    exec python3 tests/bench/users.py "$@"
fi
if [[ ${1:-} == neighbours ]]; then
    shift
    exec python3 tests/bench/neighbours.py "$@"
fi
if [[ ${1:-} == tenants ]]; then
    shift
    exec python3 tests/bench/quotas.py "$@"
fi
if [[ ${1:-} == regions ]]; then
    shift
    exec python3 tests/bench/regions.py "$@"
fi
if [[ ${1:-} == million ]]; then
    shift
    exec python3 tests/bench/million.py "$@"
fi
exec python3 tests/bench/figures.py "$@"
