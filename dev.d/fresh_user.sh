#!/usr/bin/env bash
# fresh_user.sh up|quick|all - what a new user does after reading the README, up to
# that command. ./dev fresh runs it on a plain Debian.
set -euo pipefail
# A clone from an earlier run keeps its build, and moves to the new commit.
[[ -d baton ]] ||
    git -c advice.detachedHead=false clone --quiet /srv/baton.bundle baton
cd baton
git fetch --quiet /srv/baton.bundle HEAD
git checkout --quiet --force --detach FETCH_HEAD

# The first command, in a terminal. Types Ctrl-C when the table appears.
rm -f ../keys
mkfifo ../keys
: >../screen
script --quiet --return --flush --command './dev up' ../screen <../keys &
exec 3<>../keys
until grep -q 'Ctrl-C ends this view' ../screen || ! kill -0 "$!" 2>/dev/null; do
    sleep 0.2
done
printf '\003' >&3
wait "$!"
exec 3>&-

[[ $1 == up ]] || ./dev test
[[ $1 != all ]] || ./dev test --all --slow
