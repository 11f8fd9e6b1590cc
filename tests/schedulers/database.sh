#!/usr/bin/env bash
# database.sh JOB KEY STEP - one step of a job in PostgreSQL, for all languages.
set -euo pipefail
job=$1 key=$2

sql() {
    "$PSQL" --no-psqlrc --quiet --no-align --tuples-only --set=ON_ERROR_STOP=1 \
        --set="job='$SCHEDULER/$job'" --set="key='$key'" "$@" "$DATABASE_URL"
}

case $3 in
begin) # prints the number of this attempt
    sql <<<'INSERT INTO attempts VALUES (:job, now());
            SELECT count(*) FROM attempts WHERE job = :job;'
    ;;
outage) # fails for three seconds from the first attempt, which always fails
    sql <<<"SELECT 1 / (max(began) > min(began) + '3 s')::int
            FROM attempts WHERE job = :job;"
    ;;
write)
    sql <<<'INSERT INTO effects VALUES (:job, :key);'
    ;;
invoice) # the same effect, guarded by the manual's statement
    sql --single-transaction --file=- --set="customer=hashtext('$SCHEDULER')" \
        <<<"$(<invoice.sql)
            INSERT INTO effects SELECT :job, :key WHERE :ROW_COUNT = 1;"
    ;;
esac
