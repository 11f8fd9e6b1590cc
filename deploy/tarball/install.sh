#!/bin/sh
# Installs this release into /usr/local, with the services, users and folders of
# Debian's packages. Run it as root. It starts and restarts nothing, and leaves
# settings and data alone, so it also upgrades.
set -eu
cd "$(dirname "$0")"
umask 022
PATH=$PATH:/usr/sbin:/sbin

refuse() {
    printf '%s\n' "$@" >&2
    exit 1
}

[ $# = 0 ] || refuse 'usage: sh install.sh'
[ "$(id -u)" = 0 ] || refuse 'Run this script as root.'
for program in /usr/bin/batond /usr/bin/baton-relay; do
    [ ! -e $program ] ||
        refuse "A package has installed $program: upgrade that, or remove it."
done
bin/baton --version >/dev/null ||
    refuse "These programs don't run here: take the tarball for $(uname -m)."

for user in baton baton-relay; do
    getent passwd $user >/dev/null ||
        useradd --system --user-group --home-dir /nonexistent \
            --shell /usr/sbin/nologin $user
done
mkdir -p /etc/baton /var/backups
for folder in /var/lib/baton /var/backups/baton; do
    [ -e $folder ] || install -d -o baton -g baton -m 700 $folder
done

# The services' users must read the files, whichever umask has unpacked them.
# Running programs keep their old files.
cp -R --preserve=links --no-preserve=mode --remove-destination bin lib share \
    /usr/local/
for program in bin/*; do chmod 755 "/usr/local/$program"; done
[ ! -d /run/systemd/system ] || systemctl daemon-reload

echo "installed $(/usr/local/bin/baton --version)"
if [ -e /etc/baton/batond.conf ] || [ -e /etc/baton/baton-relay.conf ]; then
    echo 'next, on one machine at a time: systemctl try-restart batond baton-relay'
else
    echo 'next: baton init, or the install.sh of a folder that it has made'
fi
