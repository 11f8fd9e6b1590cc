#!/usr/bin/env bash
# Runs in the image of deploy/Containerfile (./dev deb --test).
set -euo pipefail

[[ $(id -u):$(id -g) == 10001:10001 ]]
baton-token new-key -o /var/lib/baton/keys.json >/dev/null
for program in baton batond baton-relay; do
    "$program" --version >/dev/null
done
[[ -s /usr/share/baton/web/client.js ]]
echo 'ok the image has the programs, and its user can write the volume'
