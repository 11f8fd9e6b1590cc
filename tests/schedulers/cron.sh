#!/usr/bin/env bash
# cron.sh CRONTAB - runs Debian's cron daemon with only this crontab.
# cron.sh --check - fails if this system forbids the namespaces for that.
#
# cron's paths are fixed, so a mount namespace hides the machine's crontabs. A
# user namespace makes that possible without root. It forbids setgroups(), which
# cron calls before each job, so fakeroot answers that call instead.
set -euo pipefail

serve() {
    local cron=$1 crontab=$2 folder
    for folder in /run /var/spool /etc/pam.d /etc/cron.d; do
        [[ ! -d $folder ]] || mount --no-mtab -t tmpfs none "$folder"
    done
    install -m 600 /dev/null /run/empty
    [[ ! -e /etc/crontab ]] || mount --no-mtab --bind /run/empty /etc/crontab
    printf '%s required pam_permit.so\n' auth account session >/etc/pam.d/cron
    install -D -m 600 "$crontab" /var/spool/cron/crontabs/root
    hostname "replica-$SRANDOM"
    fakeroot "$cron" -f
}

# The PID namespace ends all jobs when this process is killed.
isolate=(unshare --mount --ipc --uts --pid --mount-proc --kill-child)
((EUID == 0)) || isolate+=(--map-root-user)
[[ $1 != --check ]] || exec "${isolate[@]}" true
exec "${isolate[@]}" bash -euc "$(declare -f serve); serve \"\$@\"" cron \
    "$(realpath "$(dirname "$0")/../../build/cron/usr/sbin/cron")" "$1"
