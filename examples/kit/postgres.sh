#!/usr/bin/env bash
# postgres.sh - runs a private PostgreSQL for an example or a test.
#
# Prints the database's URL, and serves until stdin closes, which also happens
# if the caller is killed. Then it removes the data. The server has no TCP port,
# and only its owner and root can reach its socket.
set -euo pipefail

# need_postgres (dev.d/packages.sh) unpacks the programs there.
programs=$(realpath -m "$(dirname "$0")/../../build/postgres")
if [[ ! -x $programs/bin/initdb ]]; then
    echo "PostgreSQL is missing in $programs: run this through ./dev" >&2
    exit 1
fi

# TMPDIR may be closed to other users, or too long for a socket's name.
folder=$(mktemp -d /tmp/baton-postgres-XXXXXX)
as=()

pg_ctl() {
    LC_ALL=C TZ=UTC "${as[@]}" "$programs/bin/pg_ctl" --pgdata "$folder/data" \
        --timeout 300 "$@" </dev/null >>"$folder/log" 2>&1 && return
    cat "$folder/log" >&2
    return 1
}

end() {
    [[ ! -f $folder/data/postmaster.pid ]] || pg_ctl stop --mode immediate
    rm -rf "$folder"
}
trap end EXIT
cd "$folder"

# PostgreSQL refuses to run as root, and the user nobody may be unable to read
# root's clone.
if ((EUID == 0)); then
    cp -a "$programs" programs
    programs=$folder/programs
    chown -R nobody: .
    as=(setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups)
fi

pg_ctl initdb -o '--username postgres --auth trust --encoding UTF8 --no-sync'
pg_ctl start -o "-h '' -k $folder -p 5432 -c fsync=off -c jit=off"
echo "postgresql:///postgres?host=$folder&port=5432&user=postgres"
while read -r _; do :; done
