"""The option `failover`, with the real library: a page's rights outlast its
relay's lease, and successors wait for them unless the page closes."""
import os
import re

import ws
from gateway import SECRET, Gateway
from lab import Lab, Process, equal, run, until

PAGES = os.path.join(os.path.dirname(os.path.abspath(__file__)),
                     'long_right_pages.mjs')


def start(lab: Lab, failover_ms: int, end: str) -> tuple[Gateway, Process]:
    """Returns the phone's relay, and the process of both pages."""
    cluster = lab.cluster(size=1)
    policy = os.path.join(lab.folder, 'policy')
    with open(policy, 'w', encoding='ascii') as file:
        file.write('{"holder_grace_ms": 500}')
    lab.baton(cluster, 'policy', 'set', 'acme', policy)
    one = Gateway(lab, cluster, 'one', ttl_ms=4000).start()
    two = Gateway(lab, cluster, 'two').start()
    token = ws.token(SECRET, baton_rooms={'board': ['read', 'lead']})
    pages = lab.spawn('pages', [
        'node', PAGES, 'ws://' + one.address, 'ws://' + two.address, token,
        str(failover_ms), end], os.path.join(lab.folder, 'pages.log'))
    until('long rights', lambda: 'ready' in pages.said())
    return one, pages


def the_laptop_follows(pages: Process) -> None:
    def starts() -> set[str]:
        return set(re.findall(r'(?:follows|overlaps) \w+', pages.said()))

    until('three successors', lambda: len(starts()) >= 3, 30)
    equal('starts', starts(), {'follows room', 'follows sync', 'follows user'})
    assert 'ignored' not in pages.said()


def the_relay_dies(lab: Lab) -> None:
    relay, pages = start(lab, 14000, 'stay')
    relay.process.kill()
    the_laptop_follows(pages)


def the_page_closes(lab: Lab) -> None:
    """Its rights would last longer than the test's patience."""
    _, pages = start(lab, 120000, 'close')
    the_laptop_follows(pages)


if __name__ == '__main__':
    run([the_relay_dies, the_page_closes])
