#!/bin/sh
# Installs this folder for Baton's systemd unit. Run it as root.
# If the machine has the folder already, it replaces only the certificates.
#
#   --update  also replaces a node's data keys, or a relay's token, endpoints
#             and certificate for browsers
#   --start   also enables and starts the service
set -eu
cd "$(dirname "$0")"

if [ -e batond.conf ]; then
    unit=batond group=baton
    certificates='ca.pem node.pem'
    secrets='secret data.key http.token'
else
    unit=baton-relay group=baton-relay
    certificates='relay-ca.pem relay.pem'
    secrets='relay.token relay-mesh.secret relay-users.secret relay-http.token'
fi
settings=$unit.conf

refuse() {
    printf '%s\n' "$@" >&2
    exit 1
}

# put OPTION NAME: installs standard input. OPTION is for mv.
put() {
    install -g "$group" -m 640 /dev/stdin "/etc/baton/$2.new"
    sync "/etc/baton/$2.new"
    mv "$1" "/etc/baton/$2.new" "/etc/baton/$2"
}

install_wss() {
    [ -e copy-wss.sh ] || return 0
    sh copy-wss.sh ||
        refuse 'Get the certificate for browsers, and run this script again.'
    install -m 750 copy-wss.sh /etc/baton/copy-wss.sh
    if [ -d /etc/letsencrypt ]; then
        mkdir -p /etc/letsencrypt/renewal-hooks/deploy
        ln -sf /etc/baton/copy-wss.sh \
            /etc/letsencrypt/renewal-hooks/deploy/baton-relay
        echo 'certbot will run /etc/baton/copy-wss.sh after each renewal'
    else
        echo 'after each renewal for browsers, run /etc/baton/copy-wss.sh'
    fi
}

# cluster_of FILE: prints the cluster that a folder's settings name, if any.
cluster_of() {
    [ ! -e "$1" ] ||
        sed -n '1s/^# .* of the cluster \(.*\)\. install.sh looks.*/\1/p' "$1"
}

install_all() {
    if [ $unit = batond ]; then
        [ ! -e /var/lib/baton/data.mdb ] || refuse \
            "/var/lib/baton has another node's data, so nothing was changed." \
            'If that node is given up, stop it, and move its data away.'
        install -g "$group" -m 660 /dev/null /etc/baton/joined
    else
        present=$(cluster_of /etc/baton/$settings)
        [ "${present:-$(cluster_of $settings)}" = "$(cluster_of $settings)" ] || refuse \
            "This machine has a relay of the cluster $present, so nothing was changed." \
            "If that relay is given up, stop it, and move /etc/baton/$settings away."
    fi
    install_wss
    for file in $certificates $secrets; do
        put --backup=numbered "$file" <"./$file"
    done
    # The settings come last: an interrupted script then starts over.
    wss=
    [ ! -e copy-wss.sh ] ||
        wss='s#^(tls-cert|tls-key) = .*#\1 = /etc/baton/relay-wss.pem#'
    sed -E -e 's|[$]HERE/data$|/var/lib/baton|' \
        -e 's|[$]HERE/backups$|/var/backups/baton|' -e "$wss" $settings |
        put --backup=numbered $settings
    $start || echo "installed; next: systemctl enable --now $unit"
}

update_node() {
    if cmp -s data.key /etc/baton/data.key; then return; fi
    # The node couldn't open its own data with an older copy of the folder.
    grep -iE -m 1 '^\s*([0-9a-f]{64}|none)\s*$' /etc/baton/data.key |
        tr -d ' \t\r' | grep -qiF -f - data.key || refuse \
        'This folder lacks the first key of /etc/baton/data.key, so nothing' \
        'was changed. Run baton setup sync, and copy the folder again.'
    put --backup=numbered data.key <./data.key
    echo 'replaced the data keys; next: systemctl restart batond'
}

update_relay() {
    if ! cmp -s relay.token /etc/baton/relay.token; then
        put --backup=numbered relay.token <./relay.token
        echo 'replaced the token'
    fi
    line=$(grep -m 1 '^endpoints = ' $settings)
    if ! grep -qxF "$line" /etc/baton/$settings; then
        sed "0,/^endpoints *=.*/s//$line/" /etc/baton/$settings |
            put --backup=numbered $settings
        echo 'replaced the endpoints, for the next start'
    fi
}

# A relay that has no copy of this certificate doesn't read one either.
update_wss() {
    [ -e copy-wss.sh ] || return 0
    copy=/etc/baton/relay-wss.pem
    if ! $update || [ ! -e $copy ]; then
        echo 'kept the certificate for browsers'
        return
    fi
    before=$(cksum <$copy)
    install_wss
    if [ "$(cksum <$copy)" = "$before" ]; then
        echo 'the certificate for browsers is unchanged'
    else
        echo 'replaced the certificate for browsers'
    fi
}

update_certificates() {
    replaced=
    for file in $certificates; do
        cmp -s "$file" "/etc/baton/$file" || replaced="$replaced $file"
        put -f "$file" <"./$file"
    done
    if [ -n "$replaced" ]; then
        echo "replaced the certificates, which need no restart:$replaced"
    else
        echo 'the certificates for the cluster are unchanged'
    fi
}

start=false update=false
for option; do
    case $option in
    --start) start=true ;;
    --update) update=true ;;
    *) refuse 'usage: sh install.sh [--update] [--start]' ;;
    esac
done
[ -w /etc/baton ] ||
    refuse "Install the package $group, or run the tarball's install.sh." \
        'Then run this script as root.'

if grep -qsxF "$(head -n 1 $settings)" /etc/baton/$settings; then
    if $update && [ $unit = batond ]; then
        update_node
    elif $update; then
        update_relay
    fi
    update_certificates
    update_wss
else
    install_all
fi
if $start; then
    systemctl enable --now $unit
    echo "$unit runs"
fi
