#!/usr/bin/env bash
# The life of the packages on a Debian with systemd (./dev deb --test). /srv/old/
# and /srv/new/ have them. Node 1 is the service; nodes 2 and 3 run beside it.
# ./dev dist --test gives /srv/baton.tar.gz instead.
set -Eeuo pipefail
export DEBIAN_FRONTEND=noninteractive
export BATON_ENDPOINTS=127.0.0.1:7201 BATON_TLS_CA=/etc/baton/ca.pem
export BATON_TLS_CERT_KEY=/etc/baton/node.pem

failed() {
    echo "not ok line $1: $2"
    tail -n 20 /srv/last.log
    journalctl --no-pager --lines 30 --unit batond --unit baton-relay
}
trap 'failed "$LINENO" "$BASH_COMMAND"' ERR

packages() {
    apt-get --yes --no-install-recommends -o Dpkg::Options::=--force-confold \
        "$@" >/srv/last.log 2>&1
}

# soon COMMAND...: repeats it until it succeeds.
soon() {
    local deadline=$((SECONDS + 120))
    until "$@" >/dev/null 2>&1; do
        ((SECONDS < deadline)) || return 1
        sleep 0.2
    done
}

# shows UNIT PROPERTY PATTERN
shows() {
    [[ $(systemctl show --value --property "$2" "$1") =~ ^($3)$ ]]
}

pid_of() {
    systemctl show --value --property MainPID "$1"
}

runs_but_not_as() {
    [[ ! $(pid_of "$1") =~ ^(0|$2)$ ]] && shows "$1" SubState running
}

logged() {
    [[ $(journalctl --unit "$1") == *"$2"* ]]
}

relay_serves() {
    local line
    exec 3<>/dev/tcp/127.0.0.1/7401
    printf 'GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n' "$1" >&3
    read -r line <&3
    exec 3<&-
    [[ $line == *' 200 '* ]]
}

# Fills in the samples as an operator does. All parts share one certificate.
configure() {
    local key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes)
    cd /etc/baton
    sed -i -E '/^#(join|mesh-listen|forwarded)/! s/^#([a-z-]+ = )/\1/
        s/10\.0\.0\./127.0.0./g' batond.conf baton-relay.conf
    openssl req -x509 "${key[@]}" -subj /CN=ca -keyout /srv/ca.key -out ca.pem
    openssl req -x509 "${key[@]}" -subj /CN=all -CA ca.pem -CAkey /srv/ca.key \
        -addext subjectAltName=IP:127.0.0.1,IP:127.0.0.2,IP:127.0.0.3 \
        -addext basicConstraints=CA:FALSE -keyout /srv/all.key -out /srv/all.crt
    cat /srv/all.crt /srv/all.key | tee node.pem >relay.pem
    head -c 32 /dev/urandom | base64 >secret
    baton-token new-key -o keys.json
    chown root:baton node.pem secret
    chown root:baton-relay relay.pem keys.json
    chmod 640 node.pem secret relay.pem keys.json
}

installation_starts_nothing() {
    packages install /srv/old/*.deb
    for unit in batond baton-relay; do
        shows "$unit" ActiveState inactive
        shows "$unit" UnitFileState disabled
    done
    [[ $(stat -c '%U %a' /var/lib/baton) == 'baton 700' ]]
    [[ $(stat -c '%G %a' /etc/baton/baton-relay.conf) == 'baton-relay 640' ]]
    [[ $(ldconfig -p) == *libbaton.so.1* ]]
}

failing_start_is_never_given_up() {
    mkdir /etc/systemd/system/batond.service.d
    printf '[Service]\nRestartSec=0.1\nWatchdogSec=5\nLimitCORE=0\n' \
        >/etc/systemd/system/batond.service.d/quick.conf
    systemctl daemon-reload
    if systemctl enable --now batond 2>/dev/null; then false; fi
    # systemd's default gives up after 5.
    soon shows batond NRestarts '[1-9][0-9]+'
    configure >/srv/last.log 2>&1
    soon shows batond SubState running
}

services_start_without_a_majority() {
    systemctl restart batond
    shows batond StatusText 'no Raft leader.*'
    systemctl --quiet enable --now baton-relay
    shows baton-relay StatusText '.*reached: 0 of 1'
    [[ $(stat -c %U "/proc/$(pid_of batond)/") == baton ]]
    grep -q '^Seccomp:.2' "/proc/$(pid_of batond)/status"
}

cluster_works_in_the_sandbox() {
    for id in 2 3; do
        systemd-run --quiet --unit "node$id" --property Type=notify batond \
            --config /etc/baton/batond.conf --id "$id" --data "/srv/node$id"
    done
    soon baton state set acme/alice key kept
    soon shows batond StatusText 'node . leads term .*'
    soon relay_serves /readyz
    relay_serves /baton/client.js
    systemctl reload batond baton-relay
    soon logged batond ' reloaded '
    soon logged baton-relay ' reloaded '
}

watchdog_restarts_a_hung_node() {
    local pid
    pid=$(pid_of batond)
    if logged batond 'Watchdog timeout'; then false; fi
    kill -STOP "$pid"
    soon runs_but_not_as batond "$pid"
    soon logged batond 'Watchdog timeout'
    rm -r /etc/systemd/system/batond.service.d
    systemctl daemon-reload
}

upgrade_restarts_only_the_relay() {
    local node relay
    node=$(pid_of batond) relay=$(pid_of baton-relay)
    packages install /srv/new/*.deb
    grep -q 'systemctl restart batond' /srv/last.log
    [[ $(pid_of batond) == "$node" ]]
    runs_but_not_as baton-relay "$relay"
    grep -q '^cluster = shop' /etc/baton/batond.conf
    shows batond UnitFileState enabled
    systemctl restart batond
    soon baton state get acme/alice key
}

# As docs/operate/recovery.md has it.
service_starts_after_a_recovery_by_root() {
    baton admin status >/dev/null
    soon baton state get acme/alice key --stale
    systemctl stop node2 node3 batond
    batond doctor /var/lib/baton >/srv/last.log 2>&1
    batond recover --force-new-cluster --yes \
        --config /etc/baton/batond.conf >/srv/last.log 2>&1
    systemctl start batond
    soon baton state get acme/alice key
}

removal_stops_the_services_and_keeps_the_settings() {
    packages remove baton baton-relay libbaton1 libbaton-dev
    shows batond ActiveState inactive
    shows baton-relay ActiveState inactive
    [[ ! -e /usr/bin/batond && -s /etc/baton/batond.conf ]]
    packages install /srv/new/*.deb
    systemctl start batond
    soon shows batond StatusText 'node . leads term .*'
    [[ $(baton state get acme/alice key --stale 2>/dev/null) == kept ]]
}

purge_keeps_data_and_keys() {
    packages purge baton baton-relay libbaton1 libbaton-dev
    grep -q 'the data in /var/lib/baton stay' /srv/last.log
    [[ -s /var/lib/baton/data.mdb && -s /etc/baton/node.pem ]]
    [[ ! -e /etc/baton/batond.conf && ! -e /etc/baton/baton-relay.conf ]]
    [[ -z $(find /usr /etc/systemd /var/lib/systemd -name '*baton*') ]]
    [[ $(</var/lib/dpkg/statoverride) != *baton* ]]
}

purge_of_an_unused_installation_leaves_no_folder() {
    rm -r /var/lib/baton /etc/baton
    packages install /srv/new/*.deb
    packages purge baton baton-relay libbaton1 libbaton-dev
    [[ ! -e /var/lib/baton && ! -e /etc/baton ]]
}

# certify NUMBER: leaves a certificate as certbot does, for root alone.
certify() {
    local name top=/etc/letsencrypt
    install -d -m 700 $top/archive $top/live
    mkdir -p $top/{archive,live}/app $top/renewal-hooks/deploy
    openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes \
        -subj "/CN=app$1" -keyout "$top/archive/app/privkey$1.pem" \
        -addext subjectAltName=IP:127.0.0.1 \
        -out "$top/archive/app/fullchain$1.pem" 2>/srv/last.log
    for name in fullchain privkey; do
        ln -sf "../../archive/app/$name$1.pem" "$top/live/app/$name.pem"
    done
    run-parts $top/renewal-hooks/deploy
}

relay_is_ready_with_the_newest_certificate() {
    [[ $(printf 'GET /readyz HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n' |
        openssl s_client -quiet -verify_return_error -connect 127.0.0.1:7401 \
            -CAfile /etc/letsencrypt/live/app/fullchain.pem) == *' 200 '* ]]
}

# The four commands of docs/operate/production.md.
folders_of_init_run_as_services() {
    unset BATON_ENDPOINTS BATON_TLS_CA BATON_TLS_CERT_KEY
    export XDG_CONFIG_HOME=/srv/config
    [[ -f /srv/baton.tar.gz ]] || packages install /srv/new/*.deb
    cd /srv
    certify 1
    {
        baton init --cluster shop --nodes 127.0.0.1 --relays 127.0.0.1 \
            --origin https://app.example \
            --wss-cert /etc/letsencrypt/live/app/fullchain.pem \
            --wss-key /etc/letsencrypt/live/app/privkey.pem
        sh cluster/node1/install.sh --start
        sh cluster/relay1/install.sh --start
        baton context add shop cluster/admin
    } >/srv/last.log 2>&1
    baton status --wait 2m >/srv/last.log
    shows batond UnitFileState enabled
    shows baton-relay UnitFileState enabled
    soon relay_is_ready_with_the_newest_certificate
    baton probe wss://127.0.0.1:7401/ws --origin https://app.example \
        --secret-file cluster/authority/relay-users.secret \
        --tls-ca /etc/letsencrypt/live/app/fullchain.pem >/srv/last.log 2>&1
    certify 2
    soon relay_is_ready_with_the_newest_certificate
    if runuser -u baton -- test -r /etc/baton/relay-wss.pem; then false; fi
    soon compgen -G '/var/backups/baton/*.snap'
    soon test -s /etc/baton/joined
    [[ $(stat -c '%U:%G %a' /etc/baton/data.key) == 'root:baton 640' ]]
    if runuser -u baton-relay -- test -r /etc/baton/node.pem; then false; fi
    baton cert renew >/srv/last.log
    sh cluster/node1/install.sh >/srv/last.log
    sh cluster/relay1/install.sh >/srv/last.log
    soon logged batond 'now="CN=node1,'
    soon logged baton-relay 'now="CN=relay1,'
}

one_machine_changes_its_key_and_grows() {
    baton setup rekey >/srv/last.log 2>&1
    sh cluster/node1/install.sh --update >/srv/last.log
    systemctl restart batond
    soon baton setup sync
    baton setup grow 127.0.0.2,127.0.0.3 >/srv/last.log 2>&1
    for id in 2 3; do
        systemd-run --quiet --unit "init$id" --property Type=notify batond \
            --config "/srv/cluster/node$id/batond.conf"
    done
    baton setup join 2 3 --wait 2m >/srv/last.log 2>&1
    baton setup verify /var/backups/baton >/srv/last.log 2>&1
}

purge_removes_the_hook_of_certbot() {
    packages purge baton-relay
    [[ ! -L /etc/letsencrypt/renewal-hooks/deploy/baton-relay ]]
}

tarball_installs_despite_a_strict_umask() (
    umask 077
    cd /root
    tar --no-same-permissions -xf /srv/baton.tar.gz
    sh baton-*/install.sh >/srv/last.log 2>&1
    rm -r baton-*
    runuser -u baton-relay -- test -r /usr/local/share/baton/web/client.js
)

tarball_upgrades_without_a_restart() {
    local node relay
    node=$(pid_of batond) relay=$(pid_of baton-relay)
    tarball_installs_despite_a_strict_umask
    shows batond MainPID "$node"
    shows baton-relay MainPID "$relay"
    systemctl try-restart batond baton-relay
    runs_but_not_as batond "$node"
    soon relay_is_ready_with_the_newest_certificate
}

steps=(
    installation_starts_nothing failing_start_is_never_given_up
    services_start_without_a_majority cluster_works_in_the_sandbox
    watchdog_restarts_a_hung_node upgrade_restarts_only_the_relay
    service_starts_after_a_recovery_by_root
    removal_stops_the_services_and_keeps_the_settings
    purge_keeps_data_and_keys purge_of_an_unused_installation_leaves_no_folder
    folders_of_init_run_as_services one_machine_changes_its_key_and_grows
    purge_removes_the_hook_of_certbot
)
[[ ! -f /srv/baton.tar.gz ]] || steps=(
    tarball_installs_despite_a_strict_umask folders_of_init_run_as_services
    tarball_upgrades_without_a_restart one_machine_changes_its_key_and_grows
)
for step in "${steps[@]}"; do
    "$step"
    echo "ok $step"
done
