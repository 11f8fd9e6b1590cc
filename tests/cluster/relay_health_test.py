"""Nodes learn how the relays are. Each fault takes some seconds to show, so one
cluster has them all at once."""
import contextlib
import json
import os
import signal
import socket
import ssl
from typing import Any

import ws
from authority import Authority
from gateway import SECRET, Gateway
from lab import Lab, equal, free_port, run, until


class Site:
    """Three nodes with TLS and access control."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.authority = Authority(lab.folder, 'ours')
        self.pem = self.authority.issue('all')
        self.cluster = lab.cluster(tls_ca=self.authority.certificate,
                                   tls_cert_key=self.pem)
        lab.flags = ['--tls-ca', self.authority.certificate,
                     '--tls-cert-key', self.pem]
        self.baton('auth', 'role', 'tenant', '--allow', 'acme=read,register')
        self.baton('auth', 'role', 'modest', '--allow', 'acme=read,register',
                   '--allow', 'baton-claims=read')
        for name in ('admin', 'tenant', 'modest'):
            self.baton('auth', 'add', name, '--role', name, '--out',
                       self.token(name))
        lab.flags += ['--token-file', self.token('admin')]
        self.baton('auth', 'enable', '--force')

    def token(self, name: str) -> str:
        return os.path.join(self.lab.folder, name + '.token')

    def baton(self, *arguments: Any) -> Any:
        return self.lab.baton(self.cluster, *arguments)

    def relay(self, name: str, **settings: Any) -> Any:
        usual = {'cluster_tls_ca': self.authority.certificate,
                 'cluster_tls_cert_key': self.pem,
                 'cluster_token_file': self.token('admin')}
        return Gateway(self.lab, self.cluster, name,
                       **{**usual, **settings}).start()

    def states(self) -> dict[str, str]:
        return {one['name']: one['state']
                for one in self.baton('status')['relays']}

    def await_findings(self, wanted: set[str]) -> None:
        def found() -> bool:
            return wanted == {one['name'] for one in self.verdict()['findings']
                              if one['name'].startswith('relay_')}
        until(str(wanted), found, 60)

    def verdict(self) -> Any:
        return json.loads(next(iter(self.cluster)).get(
            '/overview?samples=0')[-1])['verdict']


def start_stranger(site: Site) -> None:
    """Starts a relay that trusts the nodes, with another authority's
    certificate."""
    other = Authority(site.lab.folder, 'other')
    pem = other.issue('stranger')
    with open(site.authority.certificate, 'rb') as ours, \
            open(other.certificate, 'ab') as both:
        both.write(ours.read())
    site.relay('stranger', cluster_tls_ca=other.certificate,
               cluster_tls_cert_key=pem)


def each_fault_is_named(lab: Lab) -> None:
    site = Site(lab)
    start_stranger(site)
    site.relay('good', cluster_tls_cert_key=site.authority.issue('old', 3600))
    site.relay('walled', advertise='127.0.0.1:%d' % free_port())
    site.relay('tenant', cluster_token_file=site.token('tenant'))
    # It works, so it isn't refused, although it may not report.
    site.relay('modest', backplane='none',
               cluster_token_file=site.token('modest'))
    site.relay('keyless', backplane='none', secret_file='', audience='app',
               keys_url='http://127.0.0.1:%d/keys' % free_port())
    stops = site.relay('stops', backplane='none')
    dies = site.relay('dies', mesh='other', ttl_ms=5000)
    until('they report', lambda: {('stops', 'ready'), ('dies', 'ready')}
          <= site.states().items(), 60)
    stops.process.signal(signal.SIGTERM)
    dies.process.kill()
    lab.transfer(site.cluster, 0)
    others = {'relay_refused', 'relay_keys', 'relay_no_link',
              'relay_certificate'}
    site.await_findings(others | {'relay_vanished'})
    until('the states', lambda: site.states() == {
        'good': 'ready', 'walled': 'ready', 'tenant': 'refused',
        '127.0.0.1': 'refused', 'keyless': 'not_ready', 'dies': 'vanished'}, 60)
    texts = {(one['name'], one.get('relay')): one['text'] for one in lab.baton(
        site.cluster, 'doctor', code=4)['findings']}
    assert 'lacks the verb' in texts['relay_refused', 'tenant'], texts
    assert 'CN=other' in texts['relay_refused', '127.0.0.1'], texts
    assert 'relay walled' in texts['relay_no_link', 'good'], texts
    assert 'no keys' in texts['relay_keys', 'keyless'], texts
    for verb in ('status', 'top'):
        assert 'CONNECTIONS' in lab.plain(site.cluster, verb)[0], verb
    assert 'walled' not in str(site.verdict()), 'names need a token'
    site.relay('dies', mesh='other')
    site.await_findings(others)
    lab.flags[-1] = site.token('tenant')
    equal('a tenant sees', site.baton('status').get('relays'), None)


def check_tls_like_a_load_balancer(site: Site) -> None:
    context = ssl.create_default_context(cafile=site.authority.certificate)
    for node in site.cluster:
        host, port = node.client.split(':')
        with socket.create_connection((host, int(port)), 15) as plain, \
                context.wrap_socket(plain, server_hostname=host) as secure, \
                contextlib.suppress(OSError):
            secure.recv(1)


def unserved_users_change_the_verdict(lab: Lab) -> None:
    site = Site(lab)
    relay = site.relay('only')
    token = ws.token(b'another ' + SECRET, 'ann')

    def refuses_all() -> bool:
        check_tls_like_a_load_balancer(site)
        ws.Device(relay.address, token).socket.until_closed()
        return site.verdict()['health'] != 'healthy'
    until('the verdict changes', refuses_all, 120)
    site.await_findings({'relay_tokens'})
    relay.process.signal(signal.SIGTERM)

    def is_missed() -> bool:
        return [one['name'] for one in site.baton('status')['findings']
                if one['level'] == 'critical'] == ['relays_stopped']
    until('the relay is missed', is_missed, 120)
    for node in site.cluster:
        node.kill()
    site.cluster.start()
    until('it is still missed after a restart', is_missed, 120)
    # A rolling restart of the nodes still goes on.
    equal('the verdict', site.baton('status', '--wait', '15s')['health'],
          'needs_attention')
    site.relay('next')
    until('it is healthy', lambda: site.verdict()['health'] == 'healthy', 60)


if __name__ == '__main__':
    run([each_fault_is_named, unserved_users_change_the_verdict])
