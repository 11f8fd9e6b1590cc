# shellcheck shell=bash
# test.sh - ./dev test: installs what the chosen tests need, and runs them.

# Installs everything for the chosen tests before the first one starts, so that
# a missing package is reported at once.
run_tests() {
    local chosen slow
    if [[ " $* " == *" --list "* ]]; then
        need_packages python3
        exec python3 tests/run.py "$@"
    fi
    # Without names, everything that is missing is installed by one command.
    if [[ " $*" =~ \ [^-] ]]; then
        need_packages "${BUILD_PACKAGES[@]}" "${QUICK_PACKAGES[@]}"
    elif [[ " $* " =~ \ --(all|slow|full)\  ]]; then
        need_node "${BUILD_PACKAGES[@]}" "${TEST_PACKAGES[@]}" \
            "${BROWSER_PACKAGES[@]}" "${WEB_PACKAGES[@]}" \
            "${FAULT_PACKAGES[@]}" "${DEPLOY_PACKAGES[@]}" "${SDK_PACKAGES[@]}"
    else
        need_node "${BUILD_PACKAGES[@]}" "${QUICK_PACKAGES[@]}" \
            "${WEB_PACKAGES[@]}"
    fi
    need_llhttp
    chosen=$(python3 tests/run.py --list "$@") || fail "$chosen"
    slow=$(python3 tests/run.py --list --slow)
    ! grep -Fxq "$slow" <<<"$chosen" || need_packages "${TEST_PACKAGES[@]}"
    ! grep -Eq '^browser/(scenarios|site)|^sim/page_|^example/|overview_' <<<"$chosen" ||
        need_browser chromium
    ! grep -q '/faults_run_test$' <<<"$chosen" || need_browser chromium
    ! grep -q '^browser/firefox' <<<"$chosen" || need_browser firefox
    ! grep -q '^browser/webkit' <<<"$chosen" || need_browser webkit
    ! grep -Eq '^cluster/(alerts|metrics)_' <<<"$chosen" || need_prometheus
    ! grep -Eq '^cluster/(proxies|probe)_' <<<"$chosen" || need_proxies
    ! grep -Eq '/(faults|causes|heal|deploy|first_start)_' <<<"$chosen" ||
        need_packages "${FAULT_PACKAGES[@]}"
    ! grep -q '^cluster/redis_test$' <<<"$chosen" || need_valkey
    ! grep -q '^cluster/nng_versions_test$' <<<"$chosen" || need_nng_versions
    ! grep -Eq '^web/|^browser/' <<<"$chosen" || need_modules web
    ! grep -q '^check/api-types$' <<<"$chosen" || need_modules tests/api_types
    ! grep -q '^sdk/socket.io$' <<<"$chosen" || need_socket_io
    ! grep -Eq '^check/sdk$|^cluster/(sdk|faults_run)_' <<<"$chosen" ||
        need_sdk
    ! grep -q '/peers_test$' <<<"$chosen" || need_packages golang-go
    ! grep -q '/sdk_install_test$' <<<"$chosen" || need_modules examples/chat
    ! grep -q '^example/' <<<"$chosen" || need_packages redis-server
    ! grep -Eq '^example/|/sql_fence_test$' <<<"$chosen" || need_postgres
    ! grep -Eq '/(deploy|packages)_test$' <<<"$chosen" ||
        need_packages "${DEPLOY_PACKAGES[@]}"
    ! grep -q '/websocket_rules_test$' <<<"$chosen" || need_modules tests/bench
    ! grep -q '/deploy_test$' <<<"$chosen" || need_modules tests/deploy
    ! grep -q '^browser/site$' <<<"$chosen" || need_site
    ! grep -q '/recipes$' <<<"$chosen" || need_modules tests/apps
    ! grep -q '/packages_test$' <<<"$chosen" || library_is_new || build_web
    # They use the library, or run baton dev, which needs it.
    ! grep -Eq '/(dev|dev_command|tour|heal|faults_run|sdk(_testing|_names)?)_test$' \
        <<<"$chosen" ||
        library_is_new || build_web
    ! grep -Eq '^browser/|/faults_run_' <<<"$chosen" ||
        need_modules tests/browser
    exec python3 tests/run.py "$@"
}
