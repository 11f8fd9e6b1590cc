#!/usr/bin/env bash
# Checks handover.pml exhaustively with Spin. Today's rules must keep the
# guarantee, and each faulty rule must break the expected part of it.
set -u
model=$(realpath "$(dirname "$0")/handover.pml")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir" || exit 1
failed=0

# Usage: check NAME FLAG EXPECTED
check() {
    local why=
    if ! { spin "-D$2" -a "$model" && cc -w -DSAFETY -o pan pan.c && ./pan -m100000 -w18 -n; } >log 2>&1; then
        why="Spin didn't run: $(head -n 1 log)"
    elif grep -qE 'depth too small|out of memory' log; then
        why="the search was incomplete"
    elif ! grep -qE "$3" log; then
        why="expected \"$3\", got \"$(grep -m 1 -E 'violated|errors:' log)\""
    fi
    if [ -z "$why" ]; then
        echo "ok $1"
    else
        echo "not ok $1: $why"
        failed=1
    fi
}

check the_record_keeps_the_guarantee CURRENT 'errors: 0$'
check a_grant_that_drops_loses_a_state GRANT_DROPS 'violated never_lost'
check an_unreported_limit_loses_a_state SILENT_LOSS 'violated never_lost'
check an_unreported_crash_loses_a_state SILENT_CRASH 'violated never_silent'
check an_unfenced_close_passes_an_old_state UNFENCED_CLOSE 'violated never_(lost|outdated)'
check a_stale_close_passes_an_old_state STALE_CLOSE 'violated never_outdated'
check a_record_that_always_stays_gets_outdated KEEP_ALWAYS 'violated never_outdated'
exit "$failed"
