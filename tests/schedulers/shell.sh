#!/bin/sh
# The SHELL of the test's crontabs. It records the exit code that cron gets.
/bin/sh "$@" >>"$HOME/log" 2>&1
code=$?
echo "$JOB $code" >>"$HOME/app/outcomes"
exit $code
