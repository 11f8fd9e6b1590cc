# shellcheck shell=bash
# test.sh - ./dev test: installs what the chosen tests need, and runs them.

need_test_tools() {
    need_packages "${TEST_PACKAGES[@]}"
}

need_fault_tools() {
    need_packages "${FAULT_PACKAGES[@]}"
}

need_deploy_tools() {
    need_packages "${DEPLOY_PACKAGES[@]}"
}

# The column `needs` of tests/suite.py names functions and their arguments.
need_each() {
    local need
    while read -r -u 3 -a need; do
        ((${#need[@]} == 0)) || "need_${need[0]}" "${need[@]:1}"
    done 3<<<"$1"
}

# Installs everything for the chosen tests before the first one starts, so that
# a missing package is reported at once.
prepare_tests() {
    local packages=("${BUILD_PACKAGES[@]}" "${QUICK_PACKAGES[@]}") needs
    ! has_apt || packages+=("${OPTIONAL_PACKAGES[@]}")
    # For a whole tier, one command installs all Debian packages.
    if [[ " $*" =~ \ [^-] ]]; then
        need_packages "${packages[@]}"
    elif [[ " $* " =~ \ --(all|slow|ci|full)\  ]]; then
        need_node "${packages[@]}" "${TEST_PACKAGES[@]}" \
            "${BROWSER_PACKAGES[@]}" "${WEB_PACKAGES[@]}" \
            "${FAULT_PACKAGES[@]}" "${DEPLOY_PACKAGES[@]}" \
            "${SDK_PACKAGES[@]}" "${SCHEDULER_PACKAGES[@]}"
    else
        need_node "${packages[@]}" "${WEB_PACKAGES[@]}"
    fi
    need_llhttp
    needs=$(python3 tests/run.py --needs "$@") || fail "$needs"
    need_each "$needs"
}

run_tests() {
    if [[ " $* " =~ \ (--list|--needs|--help|-h)\  ]]; then
        need_packages python3
    else
        prepare_tests "$@"
    fi
    exec python3 tests/run.py "$@"
}

run_coverage() {
    need_packages "${COVERAGE_PACKAGES[@]}"
    prepare_tests --all --coverage "$@"
    exec python3 tests/line_coverage.py "$@"
}
