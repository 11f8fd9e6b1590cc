"""The true cause of each lasting fault, as the operator's tools must name it.

The cluster can't see a fault in its users' network. For those, `baton probe`
on the user's machine must name the cause, and no finding may blame Baton."""
from typing import NamedTuple


class Finding(NamedTuple):
    """The first finding has one of these names, and is about a victim."""
    names: tuple[str, ...]
    # A node can't tell a peer without links from a stopped one.
    on_page: tuple[str, ...] = ()


class Probe(NamedTuple):
    step: str  # that fails; '': the fault costs no connection
    words: str  # in its likely cause, or else its warning


HANGS = Finding(('disk_hangs',))
# A write of several seconds is a hang for most of that time.
CRAWLS = Finding(('disk_slow', 'disk_hangs'))
VANISHED = Finding(('relay_vanished',))
NO_NODE = Finding(('relay_no_node',))

CAUSES: dict[str, Finding | Probe] = {
    'hung-leader': HANGS,
    'hung-follower': HANGS,
    'hung-database': HANGS,
    'crawling-disk': CRAWLS,
    'crawling-leader': CRAWLS,
    'paused-node': Finding(('down',)),
    'node-node': Finding(('cut_off',), on_page=('down',)),
    'node-one-node': Finding(('cut_off', 'no_link')),
    'node-relay': NO_NODE,
    'paused-relay': VANISHED,
    'relay-node': VANISHED,
    'paused-and-cut': VANISHED,
    'relay-majority': NO_NODE,
    'relay-relay': Finding(('relay_no_link',)),
    'relay-client': Finding(('relay_no_pages',)),
    'forgotten': Probe('hold', 'NAT'),
    'all-forgotten': Probe('hold', 'NAT'),
    'silent-dns': Probe('', 'first name server'),
    'slow-dns': Probe('connect', 'DNS'),
    'silent-address': Probe('', "name's address"),
}
