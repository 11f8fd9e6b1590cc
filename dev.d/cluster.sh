# shellcheck shell=bash
# cluster.sh - ./dev up and ./dev down: build `baton dev --nodes 3`, and run it in
# the background. It locks $DATA/pid while it runs, and prints to $DATA/log.

readonly PARTS=(n1 n2 n3 r1 r2)
# `baton dev` waits 10 seconds for the relays, and as long for the nodes.
readonly STOP_SECONDS=30
# Two clusters can run at once if one has other ports and, in the same checkout,
# another data folder.
readonly PORT_OFFSET=${DEV_PORT_OFFSET:-0}
readonly DATA=${DEV_DATA:-.baton}

# --- building -----------------------------------------------------------------

# library_has FILE: true if the browser's library has it, from today's sources.
library_has() {
    [[ -s build/web/$1 &&
        -z $(find web/{src,released,*.json,*.mjs} \
            -newer "build/web/$1" -print -quit) ]]
}

# Only the whole build has types.
library_is_new() {
    library_has client.d.ts
}

# Installs and builds only what up runs. Debian's npm would bring 340 packages,
# and optimizing takes most of the compiler's time.
build_for_up() {
    local packages=() programs=(build/bin/{baton,batond,baton-relay,baton-token})
    [[ -n ${DEV_BIN:-} ]] || packages=("${BUILD_PACKAGES[@]}")
    if ! library_has client.js && [[ ! -d web/node_modules/esbuild ]]; then
        if has_apt; then packages+=(esbuild); else packages+=(npm); fi
    fi
    library_has client.js || command -v node >/dev/null || packages+=(nodejs)
    need_packages "${packages[@]}"
    if ! library_has client.js; then
        has_apt || [[ -d web/node_modules/esbuild ]] ||
            npm --prefix web ci --no-audit --no-fund --loglevel=error
        # Only Debian's own Node.js looks into these folders by itself.
        NODE_PATH=$(printf '%s:' /usr/lib/*/nodejs /usr/share/nodejs) \
            node web/build.mjs --quick
    fi
    if [[ -n ${DEV_BIN:-} ]]; then
        return
    elif [[ -x build/release/node/batond ]]; then
        build "${programs[@]}"
    else
        build quick=1 "${programs[@]}"
        say "dev: these programs aren't optimized; ./dev build replaces them"
    fi
}

# --- up and down --------------------------------------------------------------

# The pid file may be from before the machine's last start, but not its lock.
is_running() {
    [[ -s $DATA/pid ]] && ! flock --nonblock --shared "$DATA/pid" true
}

# stop_server PID: it stops its nodes and relays. The data stays.
stop_server() {
    local part stopped=''
    for part in "${PARTS[@]}"; do
        [[ ! -s $DATA/$part/pid ]] || stopped+=" $part"
    done
    kill -TERM "$1" 2>/dev/null || return 0
    if [[ -e $DATA/pid ]] &&
        ! flock --wait "$STOP_SECONDS" --shared "$DATA/pid" true; then
        kill -KILL "$1"
        fail "baton dev (pid $1) did not end within $STOP_SECONDS s: killed"
    fi
    say "dev: stopped$stopped; the data is in $DATA/"
}

# Shows the table until Ctrl-C. It runs in the background, so that a signal to
# this shell alone takes effect at once.
watch_live() {
    local live code=0 endpoints
    endpoints=$(sed -n 's/^export BATON_ENDPOINTS=//p' "$DATA/env")
    "$BIN/baton" --endpoints "$endpoints" status --live <&0 &
    live=$!
    trap 'kill -TERM "$live" 2>/dev/null || true' INT TERM HUP
    wait "$live" || code=$?
    trap '' INT TERM HUP
    # Above 128, a signal ended the wait. It may have been for us, and the table
    # is still ending. A second wait could hang: if both happen at once, bash
    # reaps the child without noting that.
    if ((code > 128)); then
        while kill -0 "$live" 2>/dev/null; do
            sleep 0.02
        done
    elif ((code > 0)); then
        say "dev: the table ended with code $code"
        exit 1
    fi
}

up() {
    [[ ${1:---detach} == --detach ]] || fail "up takes --detach only, not $1"
    ! is_running ||
        fail "already running (pid $(<"$DATA/pid")). ./dev down stops it;" \
            "$BIN/baton status shows the nodes"
    build_for_up
    mkdir -p "$DATA"
    : >"$DATA/log"
    # From now on the server stops whenever this script ends.
    SERVER=''
    trap 'trap "" INT TERM HUP; [[ -z $SERVER ]] || stop_server "$SERVER"' EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM HUP
    setsid "$BIN/baton" dev --nodes 3 --data "$DATA" --web build/web \
        --demo examples/demo --port-offset "$PORT_OFFSET" \
        </dev/null &>"$DATA/log" &
    SERVER=$!
    # It ends by itself if it doesn't get ready.
    until grep -q '^</script>' "$DATA/log"; do
        if ! kill -0 "$SERVER" 2>/dev/null; then
            sed 's|--port-offset 1000.*|DEV_PORT_OFFSET=1000 ./dev up|' \
                "$DATA/log" >&2
            exit 1
        fi
        sleep 0.05
    done
    cat "$DATA/log"
    if [[ -n ${1:-} ]]; then
        trap - EXIT INT TERM HUP
        printf '\n./dev down stops it.\n'
    else
        watch_live
    fi
}

down() {
    [[ ${1:---wipe} == --wipe ]] || fail "down takes --wipe only, not $1"
    local name
    if is_running; then
        stop_server "$(<"$DATA/pid")"
    else
        say "dev: no node is running"
        rm -f "${DATA:?}"/{.,n1,n2,n3,r1,r2,single}/pid
    fi
    if [[ -n ${1:-} ]]; then
        for name in "${PARTS[@]}" single secret env jobs.reserved log pid demo start; do
            rm -rf "${DATA:?}/$name"
        done
        # The folder may be the user's, with files of their own.
        ! grep -qs '^export BATON_JOBS_TOKEN=' "$DATA/jobs" || rm "$DATA/jobs"
        [[ $(ls -A "$DATA" 2>/dev/null) != .gitignore ]] || rm "$DATA/.gitignore"
        rmdir "$DATA" 2>/dev/null || true
        say "dev: the data in $DATA/ is removed"
    fi
}
