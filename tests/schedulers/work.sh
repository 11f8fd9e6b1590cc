#!/usr/bin/env bash
# work.sh JOB - the jobs of schedulers_test.py, under cron.
set -euo pipefail
job=$1

database() {
    ./database.sh "$job" "$BATON_JOB_KEY" "$1"
}

# signal_baton SIGNAL: signals the `baton once` that cron has started. If that
# fails, the job hangs, because an error would look like the signal's effect.
signal_baton() {
    local pid=$PPID outermost='' name parent
    while ((pid > 1)) && read -r _ name _ parent _ <"/proc/$pid/stat"; do
        [[ $name != '(baton)' ]] || outermost=$pid
        pid=$parent
    done
    sleep 3600 &
    kill "-$1" "$outermost" || true
    wait
}

attempt=$(database begin)
case $job/$attempt in
blocks/*) sleep 15 ;;
throws/*) database outage ;;
always_throws/*) exit 1 ;;
hangs/1) sleep 3600 ;;
forks/*)
    echo dump | tee >(cat && sleep 1 && database write)
    exit
    ;;
is_killed/1) signal_baton KILL ;;
is_killed_after_commit/*)
    database invoice
    ((attempt > 1)) || signal_baton KILL
    exit
    ;;
is_stopped/1)
    trap 'exit 0' TERM
    signal_baton TERM
    ;;
esac
database write
