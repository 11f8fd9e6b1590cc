# shellcheck shell=bash
# cluster.sh - ./dev up and ./dev down: nodes, relays and the demo's server as
# processes on this machine.
#
# Each part has a folder in $DATA with its pid, its log and its data.
# $DATA/start has a script for each part that starts it again; the demo's
# buttons use them.

readonly NODES=(n1 n2 n3)
readonly RELAYS=(r1 r2)
readonly START_SECONDS=30
readonly STOP_SECONDS=10
# Two clusters can run at once if one has other ports and, in the same checkout,
# another data folder.
readonly PORT_OFFSET=${DEV_PORT_OFFSET:-0}
# One spelling for each folder, since part_pid compares them.
DATA=$(realpath -m --relative-base="$PWD" -- "${DEV_DATA:-.baton}")
readonly DATA

# --- addresses ----------------------------------------------------------------

# n2 with a base of 7100 is 7102. PORT_OFFSET moves all ports.
port() {
    say $(($1 + PORT_OFFSET + ${2//[a-z]/}))
}

readonly DEMO_PORT=$((7601 + PORT_OFFSET))
readonly LINKS_PORT=$((7602 + PORT_OFFSET))

# "1=127.0.0.1:7101,2=127.0.0.1:7102,3=..." for the base port $1.
addresses() {
    local node list=''
    for node in "${NODES[@]}"; do
        list+=,${node#n}=127.0.0.1:$(port "$1" "$node")
    done
    say "${list#,}"
}

# The same without the nodes' numbers, for clients.
endpoints() {
    addresses 7200 | sed 's/[0-9]*=//g'
}

# "n1=7301,n2=7302" for the base port and the parts given.
ports() {
    local base=$1 part list=''
    shift
    for part in "$@"; do
        list+=,$part=$(port "$base" "$part")
    done
    say "${list#,}"
}

port_is_taken() {
    (: <"/dev/tcp/127.0.0.1/$1") 2>/dev/null
}

check_ports() {
    local base part taken=("$DEMO_PORT" "$LINKS_PORT")
    for base in 7100 7200 7300; do
        for part in "${NODES[@]}"; do
            taken+=("$(port "$base" "$part")")
        done
    done
    for base in 7400 7500; do
        for part in "${RELAYS[@]}"; do
            taken+=("$(port "$base" "$part")")
        done
    done
    for part in "${taken[@]}"; do
        ! port_is_taken "$part" ||
            fail "port $part on 127.0.0.1 is in use by another program" \
                "(ss -ltnp shows which). Stop it, or move ours:" \
                "DEV_PORT_OFFSET=1000 ./dev up"
    done
}

# --- one part -----------------------------------------------------------------

# Prints the pid of a part if it runs and belongs to this folder, which its
# command line contains. The pid file may be from before the machine's last
# start.
part_pid() {
    local dir=$DATA/$1 pid cmdline
    [[ -r $dir/pid ]] || return 1
    pid=$(<"$dir/pid")
    [[ $pid =~ ^[1-9][0-9]*$ && -r /proc/$pid/cmdline ]] || return 1
    cmdline=$({ tr '\0' ' ' <"/proc/$pid/cmdline"; } 2>/dev/null) || return 1
    [[ $cmdline == *" $dir "* || $cmdline == *" $dir/"* ||
        $cmdline == *" $DATA/start/$1 " ]] || return 1
    [[ $(readlink "/proc/$pid/cwd") == "$PWD" ]] || return 1
    say "$pid"
}

# "n1 (pid 123), n2 (pid 124)" for the parts that run.
running_parts() {
    local part pid list=''
    for part in "${NODES[@]}" "${RELAYS[@]}" demo; do
        if pid=$(part_pid "$part"); then
            list+=", $part (pid $pid)"
        fi
    done
    say "${list#, }"
}

# The folder of a part that was started and hasn't written its pid yet. Without
# it, the part couldn't be stopped.
STARTING=''

await_pid() {
    local deadline=$((SECONDS + START_SECONDS))
    until [[ -z $STARTING || -s $STARTING/pid ]] || ((SECONDS >= deadline)); do
        sleep 0.01
    done
    STARTING=''
}

# start_part NAME COMMAND...
start_part() {
    local dir=$DATA/$1 script=$DATA/start/$1
    shift
    mkdir -p "$dir" "$DATA/start"
    {
        printf '#!/bin/sh\n# Becomes this part; ./dev wrote it.\n'
        printf 'cd %q && echo $$ >%q &&\n    exec env --unset=BATON_ENDPOINTS' \
            "$PWD" "$dir/pid"
        printf ' %q' "$@"
        printf ' </dev/null >>%q 2>&1\n' "$dir/log"
    } >"$script"
    chmod +x "$script"
    rm -f "$dir/pid"
    STARTING=$dir
    # In its own session, so that Ctrl-C reaches only this script, which stops
    # the parts in order.
    setsid "$script" </dev/null >/dev/null 2>&1 &
    disown
    await_pid
}

# Prints the end of the log of parts that ended. Fails if all given parts ended.
tell_who_ended() {
    local part
    for part in "$@"; do
        if ! part_pid "$part" >/dev/null; then
            say "dev: $part ended; the last lines of $DATA/$part/log:"
            tail -n 20 "$DATA/$part/log"
            return 0
        fi
    done
    return 1
}

# await WHAT CONDITION PART...: waits for the condition. Fails if a part ends,
# or at the deadline.
await() {
    local what=$1 condition=$2 deadline=$((SECONDS + START_SECONDS))
    shift 2
    until "$condition"; do
        ! tell_who_ended "$@" || return 1
        if ((SECONDS >= deadline)); then
            say "dev: no $what after $START_SECONDS seconds; see $DATA/*/log"
            return 1
        fi
        sleep 0.1
    done
    ! tell_who_ended "$@"
}

# Stops the given parts, waits, and adds those that ended to STOPPED.
stop_parts() {
    local part pid deadline failed=0
    local -A pids=()
    for part in "$@"; do
        if pid=$(part_pid "$part"); then
            pids[$part]=$pid
            STOPPED+=" $part"
            kill -TERM "$pid" 2>/dev/null || true
        fi
    done
    deadline=$((SECONDS + STOP_SECONDS))
    for part in "${!pids[@]}"; do
        while part_pid "$part" >/dev/null && ((SECONDS < deadline)); do
            sleep 0.05
        done
        if part_pid "$part" >/dev/null; then
            say "dev: $part (pid ${pids[$part]}) did not end within" \
                "$STOP_SECONDS seconds: killed"
            kill -KILL "${pids[$part]}" 2>/dev/null || true
            failed=1
        fi
    done
    for part in "$@"; do
        rm -f "$DATA/$part/pid"
    done
    return "$failed"
}

# Stops everything. The nodes come last, so that relays can close their
# sessions. The data stays.
stop_all() {
    local STOPPED='' code=0
    await_pid
    stop_parts demo "${RELAYS[@]}" || code=1
    local others=$STOPPED
    STOPPED=''
    stop_parts "${NODES[@]}" || code=1
    if [[ -z $STOPPED$others ]]; then
        say "dev: no node is running"
    else
        say "dev: stopped$STOPPED$others; the data is in $DATA/"
    fi
    return "$code"
}

# --- up and down --------------------------------------------------------------

start_nodes() {
    local node
    for node in "${NODES[@]}"; do
        start_part "$node" "$BIN/batond" --id "${node#n}" \
            --data "$DATA/$node" --cluster dev \
            --peers "$(addresses 7100)" --clients "$(addresses 7200)" \
            --http "$(addresses 7300)"
    done
}

# The servers that sign tokens and those that check them share this key.
make_secret() {
    [[ -s $DATA/secret ]] || (
        umask 077
        head -c 32 /dev/urandom | base64 >"$DATA/secret"
    )
}

# Pages of both relays may connect to each of them.
origins() {
    local relay host list=''
    for relay in "${RELAYS[@]}"; do
        for host in 127.0.0.1 localhost; do
            list+=,http://$host:$(port 7400 "$relay")
        done
    done
    say "${list#,}"
}

start_relays() {
    local relay
    make_secret
    for relay in "${RELAYS[@]}"; do
        mkdir -p "$DATA/$relay"
        cat >"$DATA/$relay/baton-relay.conf" <<TEXT
endpoints = $(endpoints)
listen = 127.0.0.1:$(port 7400 "$relay")
label = $relay
secret-file = $DATA/secret
origin = $(origins)
mesh-listen = 127.0.0.1:$(port 7500 "$relay")
web = build/web
demo = examples/demo
drain-ms = 500
TEXT
        start_part "$relay" "$BIN/baton-relay" \
            --config "$DATA/$relay/baton-relay.conf"
    done
    start_part demo node examples/demo/server.mjs --data "$DATA/demo" \
        --port "$DEMO_PORT" --links "$LINKS_PORT" --secret "$DATA/secret" \
        --nodes "$(ports 7300 "${NODES[@]}")" \
        --relays "$(ports 7400 "${RELAYS[@]}")"
}

# Shorter waits for the demo: a better device gets the baton soon, however often
# it has moved. All its devices are one machine, so their round trips are noise.
# Messages wait for a reader who takes a break.
set_rules() {
    "$BIN/baton" --endpoints "$(endpoints)" policy set playground - \
        >/dev/null <<<'{"min_tenure_ms": 1000, "cooldown_ms": 3000,
            "demote_for_ms": 1000, "breaker_moves": 0,
            "weights": {"rtt_ms": 0}, "message_keep_ms": 3600000}'
}

leader_is_known() {
    "$BIN/baton" --endpoints "$(endpoints)" --timeout 1s --json status \
        2>/dev/null | grep -Eq '"leader": ?"?[1-9]'
}

relays_answer() {
    local relay
    for relay in "${RELAYS[@]}"; do
        port_is_taken "$(port 7400 "$relay")" || return 1
    done
    port_is_taken "$DEMO_PORT"
}

greet() {
    cat <<TEXT
Three nodes and two relays are up. Data, log and pid file of each: $DATA/
  clients  $(endpoints)
  http     $(addresses 7300 | sed 's/[0-9]*=/http:\/\//g')
  demo     http://127.0.0.1:$(port 7400 r1)/demo/   open it, and break something
Try next, in another terminal:
  $BIN/baton$1 session open --group acme/alice --device laptop --tab tab-1
  $BIN/baton$1 leader acme/alice
  $BIN/baton$1 watch acme
TEXT
}

# Shows the table until Ctrl-C. It runs in the background, so that a signal to
# this shell alone takes effect at once.
watch_live() {
    local live code=0
    "$BIN/baton" --endpoints "$(endpoints)" status --live <&0 &
    live=$!
    trap 'kill -TERM "$live" 2>/dev/null || true' INT TERM HUP
    wait "$live" || code=$?
    trap '' INT TERM HUP
    # Above 128, a signal ended the wait. It may have been for us, and the table
    # is still ending.
    if ((code > 128)); then
        wait "$live" || true
    elif ((code > 0)); then
        say "dev: the table ended with code $code"
        exit 1
    fi
}

library_is_new() {
    [[ -s build/web/client.js &&
        -z $(find web/src web/{package.json,*.mjs} \
            -newer build/web/client.js -print -quit) ]]
}

up() {
    local detach=0 elsewhere='' list packages=()
    case ${1:-} in
    '') ;;
    --detach) detach=1 ;;
    *) fail "up takes --detach only, not $1" ;;
    esac
    list=$(running_parts)
    [[ -z $list ]] ||
        fail "already running: $list. ./dev down stops them; $BIN/baton" \
            "status shows them"
    check_ports
    [[ -n ${DEV_BIN:-} ]] || packages=("${BUILD_PACKAGES[@]}")
    library_is_new || packages+=("${WEB_PACKAGES[@]}")
    # The demo's server needs Node.js, too.
    need_node "${packages[@]}"
    [[ -n ${DEV_BIN:-} ]] || build bin
    library_is_new || build_web
    # From now on the parts stop whenever this script ends.
    trap 'trap "" INT TERM HUP; stop_all' EXIT
    trap 'exit 130' INT
    trap 'exit 143' TERM HUP
    start_nodes
    await leader leader_is_known "${NODES[@]}" || exit 1
    set_rules
    start_relays
    await relay relays_answer "${RELAYS[@]}" demo || exit 1
    ((PORT_OFFSET == 0)) || elsewhere=" --endpoints $(endpoints)"
    greet "$elsewhere"
    if ((detach)); then
        trap - EXIT INT TERM HUP
        say "./dev down stops them."
    else
        watch_live
    fi
}

down() {
    case ${1:-} in
    '' | --wipe) ;;
    *) fail "down takes --wipe only, not $1" ;;
    esac
    stop_all
    if [[ ${1:-} == --wipe ]]; then
        local part
        for part in "${NODES[@]}" "${RELAYS[@]}" demo start secret; do
            rm -rf "${DATA:?}/$part"
        done
        rmdir "$DATA" 2>/dev/null || true
        say "dev: the data in $DATA/ is removed"
    fi
}
