"""The library on bad networks: behind an nginx that refuses WebSockets or
buffers answers, behind the manual's recipes, and on a link that stalls."""
import os
import re

import release
from gateway import SECRET, Gateway
from lab import Lab, equal, run, until
from proxies import NGINX, Proxy, await_ready, start_haproxy, start_nginx
from rooms import ALL, token

PAGES = os.path.join(os.path.dirname(os.path.abspath(__file__)),
                     'network_pages.mjs')
# A company's proxy. It passes WebSockets once the file `open` exists.
STRICT = '''
map $http_upgrade $upgrades { "" ""; default yes; }
upstream relays { %(servers)s }
server {
    listen %(address)s;
    access_log access.log;
    location / {
        if (-f %(folder)s/open) { set $upgrades ""; }
        if ($upgrades) { return 403; }
        proxy_pass http://relays;
        %(more)s
    }
}
'''
STREAMS = '''proxy_http_version 1.1; proxy_set_header Upgrade $http_upgrade;
proxy_set_header Connection upgrade;'''
# By HTTP/1.0, nginx waits until a buffer is full.
BUFFERS = 'proxy_http_version 1.0; proxy_ignore_headers X-Accel-Buffering;'


def start_relays(lab: Lab, n: int, **settings) -> list[Gateway]:
    cluster = lab.cluster(size=1)
    relays = [Gateway(lab, cluster, 'r%d' % at, drain_ms=1000,
                      **settings).start() for at in range(n)]
    for relay in relays:
        await_ready(relay)
    return relays


def pages(lab: Lab, story: str, url: str, relay: Gateway, *more: str) -> None:
    process = lab.spawn(
        'pages', ['node', PAGES, story, url, 'ws://' + relay.address,
                  token('alice', {'board': ALL}), *more],
        os.path.join(lab.folder, 'pages.log'),
        {'NODE_EXTRA_CA_CERTS': os.path.join(lab.folder, 'authority', 'ca.pem')}
        if url.startswith('wss') else None)
    assert process.ended(90.0) == 0, process.said()


def behind_strict(lab: Lab, relays: list[Gateway], more: str,
                  story: str = 'fallback', *words: str) -> set[str]:
    """Returns the steps of the requests that the proxy has passed."""
    proxy = Proxy(lab, relays * 2)
    servers = ''.join('server %s; ' % relay.address for relay in relays)
    proxy.start('nginx', NGINX % (STRICT % {
        'servers': servers, 'address': proxy.address, 'folder': lab.folder,
        'more': more}), '-e', 'stderr', '-p', lab.folder, '-c')
    pages(lab, story, 'ws://%s/ws?app=1' % proxy.address, relays[0], *words)
    with open(os.path.join(lab.folder, 'access.log'), encoding='utf-8') as log:
        return set(re.findall(r'\?app=1&link=\w+&step=(\w+)', log.read()))


def a_proxy_refuses_websockets_for_a_while(lab: Lab) -> None:
    steps = behind_strict(lab, start_relays(lab, 1), STREAMS, 'fallback',
                          os.path.join(lab.folder, 'open'))
    assert steps >= {'open', 'read', 'write', 'close'}, steps


def keys_and_encryption_take_the_same_ways(lab: Lab) -> None:
    behind_strict(lab, start_relays(lab, 1, device_keys='require'), STREAMS,
                  'guarded', SECRET.decode(), os.path.join(lab.folder, 'open'))


def an_older_relay_downgrades_nothing(lab: Lab) -> None:
    program = os.path.join(release.programs('0.3.0'), 'baton-relay')
    behind_strict(lab, start_relays(lab, 1, program=program), STREAMS, 'old',
                  SECRET.decode())


def a_proxy_buffers_answers(lab: Lab) -> None:
    assert 'poll' in behind_strict(lab, start_relays(lab, 1), BUFFERS)


def a_proxy_knows_no_links(lab: Lab) -> None:
    relays = start_relays(lab, 2)
    behind_strict(lab, relays, STREAMS)
    assert sum(one.metric('http_links_misrouted_total') for one in relays) > 0


class Stripping(Proxy):
    """Also drops the header Upgrade, as a proxy before it would."""

    def recipe(self, heading: str, port: str) -> str:
        return super().recipe(heading, port).replace(
            '$http_upgrade', '""').replace(
            '    default_backend',
            '    http-request deny if { hdr(upgrade) -m found }\n'
            '    default_backend')


def behind_recipe(lab: Lab, start) -> None:
    relays = start_relays(lab, 2)
    proxy = Stripping(lab, relays)
    start(proxy)
    pages(lab, 'fallback', 'wss://%s/ws' % proxy.address, relays[0])
    for relay in relays:
        equal('misrouted', relay.metric('http_links_misrouted_total'), 0)


def nginx_keeps_a_link_at_its_relay(lab: Lab) -> None:
    behind_recipe(lab, start_nginx)


def haproxy_keeps_a_link_at_its_relay(lab: Lab) -> None:
    behind_recipe(lab, start_haproxy)


def a_link_leaves_a_relay_that_ends(lab: Lab) -> None:
    relays = start_relays(lab, 3)
    proxy = Stripping(lab, relays)
    proxy.places['10.0.0.2:7401'] += '\n    server r3 ' + relays[2].address
    start_haproxy(proxy)
    for relay in relays:
        until('it knows the others', lambda r=relay: r.metric('peers') == 2)
    pages(lab, 'stop', 'wss://%s/ws' % proxy.address, relays[0],
          *(str(relay.process.pid) for relay in relays))
    stopped = until('a relay drains', lambda: [
        relay for relay in relays if relay.said(' draining ')])
    equal('exit codes', [relay.process.ended() for relay in stopped], [0])


def urgent_messages_pass_a_stalled_link(lab: Lab) -> None:
    relay, = start_relays(lab, 1)
    pages(lab, 'slow', 'ws://' + relay.address, relay)


if __name__ == '__main__':
    run([a_proxy_refuses_websockets_for_a_while, a_proxy_buffers_answers,
         keys_and_encryption_take_the_same_ways,
         an_older_relay_downgrades_nothing,
         a_proxy_knows_no_links, nginx_keeps_a_link_at_its_relay,
         haproxy_keeps_a_link_at_its_relay, a_link_leaves_a_relay_that_ends,
         urgent_messages_pass_a_stalled_link])
