"""Two relays behind Debian's nginx and HAProxy, with the settings of
docs/operate/relays.md. ./dev test unpacks both proxies into build/."""
import os
import signal
from collections.abc import Callable

from gateway import Gateway
from lab import Lab, equal, run, until
from proxies import (LIBRARY, NGINX, Proxy, await_ready, start_haproxy,
                     start_nginx)
from sse import Stream


def two_relays(lab: Lab) -> list[Gateway]:
    """Each drains until its last client has left."""
    web = os.path.join(lab.folder, 'web')
    os.mkdir(web)
    with open(os.path.join(web, 'client.js'), 'wb') as file:
        file.write(LIBRARY)
    cluster = lab.cluster(size=1)
    return [Gateway(lab, cluster, name, forwarded=1, web=web,
                    drain_ms=600000).start() for name in ('one', 'two')]


def rolling_restart(lab: Lab, start: Callable[[Proxy], None]) -> None:
    """Stops the leader's relay as soon as the other one is ready. No request
    fails meanwhile, and the leader keeps its epoch."""
    relays = two_relays(lab)
    proxy = Proxy(lab, relays)
    start(proxy)
    for relay in relays:
        await_ready(relay)
    for path in ('/metrics', '/v1/state', '/baton/../metrics', '/ws/../metrics',
                 '/baton/%2e%2e/metrics', '/baton/..%2fmetrics'):
        status, text = proxy.ask(path)
        assert status in (403, 404) and b'baton' not in text, (path, status)
    equal('a malformed goodbye', proxy.ask('/ws?leave', b'\xff')[0], 400)
    device = proxy.device()
    epoch = device.grant('LEVEL_GROUP').epoch
    for relay in sorted(relays, key=lambda one: -one.metric('sessions')):
        until('it knows the other relay',
              lambda relay=relay: relay.metric('peers') == 1)
        relay.process.signal(signal.SIGTERM)
        device.wait('GoAway', lambda got: got.go_away is not None)
        proxy.serves()
        moved = proxy.device(device)
        equal('epoch', moved.grant('LEVEL_GROUP').epoch, epoch)
        device.close()
        device = moved
        equal('exit code', relay.process.ended(), 0)
        proxy.serves()
        os.unlink(relay.log)  # start() waits for a line in it
        await_ready(relay.start())


def behind_nginx(lab: Lab) -> None:
    rolling_restart(lab, start_nginx)


def events_pass_nginx_at_once(lab: Lab) -> None:
    """Buffered, these few bytes wouldn't come for minutes."""
    relay = Gateway(lab, lab.cluster(size=1)).start()
    proxy = Proxy(lab, [relay, relay])
    server = 'server { listen %s; location / { proxy_pass http://%s; } }' % (
        proxy.address, relay.address)
    proxy.start('nginx', NGINX % server, '-e', 'stderr', '-p', lab.folder, '-c')
    stream = Stream(proxy.address)
    stream.until('synced')
    relay.ok('/v1/state', op='set', user='alice', key='k', value=1)
    stream.until('state', key='k')


def behind_haproxy(lab: Lab) -> None:
    rolling_restart(lab, start_haproxy)


if __name__ == '__main__':
    run([behind_nginx, events_pass_nginx_at_once, behind_haproxy])
