# shellcheck shell=bash
# sim.sh - ./dev sim: runs the simulator with new seeds, or built by each
# compiler. ./dev soak: runs it among the other searches for bugs.

# Prints a seed that earlier runs have probably not used. Only seeds that end in
# 750 to 999 encrypt the real store, and a short run must reach some.
new_seed() {
    say $((($(date +%s) % 100000000) * 1000 + 950))
}

run_soak() {
    local soak=(python3 -B tests/soak/soak.py --seed "$(new_seed)" "$@") needs
    need_packages "${BUILD_PACKAGES[@]}" "${QUICK_PACKAGES[@]}"
    if [[ ! " $* " =~ \ (--help|-h)\  ]]; then
        needs=$("${soak[@]}" --needs)
        need_llhttp
        need_each "$needs"
    fi
    exec "${soak[@]}"
}

run_builds() {
    need_packages "$CLANG"
    build bin build/gcc-O0/sim/baton-sim build/clang-O0/sim/baton-sim \
        build/clang-O2/sim/baton-sim
    exec python3 tests/sim/builds_test.py --all
}

run_sim() {
    local seconds=600 from
    case ${1:-} in
    '') ;;
    --builds) run_builds ;;
    --hours)
        [[ ${2:-} =~ ^[0-9]+(\.[0-9]+)?$ ]] || fail "--hours needs a number, such as 0.5"
        seconds=$(awk -v hours="$2" 'BEGIN { printf "%d", hours * 3600 }')
        ((seconds > 0)) || fail "--hours needs a number above 0"
        ;;
    *) fail "sim takes --hours H or --builds, not $1" ;;
    esac
    local real=build/release/sim/baton-sim-lmdb
    build bin "$real"
    python3 tests/run.py --no-build --full sim/scenarios || swarm_status=$?
    build/bin/baton-sim sweep || swarm_status=$?
    from=$(new_seed)
    # The real store shows damage to its pages, which the simulated one doesn't
    # have; but that one is faster.
    say "dev: seeds from $from on, for $seconds seconds: a sixth of them" \
        "with the real store, then with the model of it"
    swarm "$real" "$from" $((seconds / 6 + 1))
    swarm "$BIN/baton-sim" "$from" $((seconds - seconds / 6))
    exit "$swarm_status"
}

swarm_status=0

# Runs a simulator. If two fail, the exit code is the worse one, which is lower.
swarm() {
    local status=0
    "$1" swarm --seeds "$2..$(($2 + 100000000))" --seconds "$3" \
        --jobs "$(nproc)" --covered || status=$?
    # Ended by a signal: end, too.
    ((status < 128)) || exit "$status"
    if ((status != 0 && (swarm_status == 0 || status < swarm_status))); then
        swarm_status=$status
    fi
}
