"""The kinds of lasting faults. Each is a generator, as in ../kinds.py, and
spares the round's majority, its relay, and the paths from the clients to that
relay and on to that majority."""
import itertools
import random
from typing import Any, Callable, Iterator, NamedTuple

from kinds import both
from lab import until
from stage import Stage, names

Steps = Iterator[None]
Pairs = list[tuple[str, str]]
# For each write and sync: below, near and above an election timeout.
CRAWL_MS = (200, 800, 3000)
# Above the libraries' 2 s for a relay, and below the resolver's 5 s.
SLOW_NAMES_S = 3.0


class Victims(NamedTuple):
    """The nodes and relays that a round may break."""
    nodes: list[Any]
    relays: list[Any]
    dice: random.Random


class Kind(NamedTuple):
    """A round has at most one fault of each track."""
    begin: Callable[[Stage, Victims], Steps]
    track: str
    words: str


KINDS: dict[str, Kind] = {}


def kind(name: str, track: str, words: str) -> Callable:
    def keep(function: Callable) -> Callable:
        KINDS[name] = Kind(function, track, words)
        return function
    return keep


def cuts(name: str, track: str, words: str) -> Callable:
    """Defines a fault that cuts the directions which the function returns."""
    def keep(function: Callable[[Stage, Victims], Pairs]) -> Callable:
        @kind(name, track, words)
        def begin(stage: Stage, victims: Victims) -> Steps:
            stage.cut(name, function(stage, victims))
            yield
            stage.cut(name, [])
        return function
    return keep


def halfway(some: list[Any], others: list[Any], dice: random.Random) -> Pairs:
    """Returns one direction of each link, or both."""
    return [pair for a, b in itertools.product(names(some), names(others))
            if a != b
            for pair in dice.choice(([(a, b)], [(b, a)], [(a, b), (b, a)]))]


def clients(stage: Stage) -> list[Any]:
    return stage.devices + stage.cast.workers


def make_leader(stage: Stage, node: Any) -> None:
    until('%s leads' % node.name, lambda: stage.leader() is node
          or stage.asked('transfer', node.id), 60)


# --- nodes ---

def hang(stage: Stage, victims: Victims, file: str = '') -> Steps:
    for node in victims.nodes:
        stage.away[node.name] = 'disk hangs'
        node.disk.stall(file)
    yield
    for node in victims.nodes:
        node.disk.release()
        stage.away.pop(node.name)


@kind('hung-leader', 'nodes', 'the Raft leader\'s disk hangs')
def hung_leader(stage: Stage, victims: Victims) -> Steps:
    make_leader(stage, victims.nodes[0])
    return hang(stage, victims)


@kind('hung-follower', 'nodes', 'a follower hears the Raft leader, but its '
      'disk hangs')
def hung_follower(stage: Stage, victims: Victims) -> Steps:
    make_leader(stage, next(node for node in stage.cluster
                            if node not in victims.nodes))
    return hang(stage, victims)


@kind('hung-database', 'nodes', 'a node\'s database hangs, and its journal '
      'works')
def hung_database(stage: Stage, victims: Victims) -> Steps:
    return hang(stage, victims, 'data.mdb')


@kind('crawling-disk', 'nodes', 'a node needs 0.2 to 3 s for each write and '
      'sync')
def crawling_disk(stage: Stage, victims: Victims) -> Steps:
    for node in victims.nodes:
        ms = victims.dice.choice(CRAWL_MS)
        stage.away[node.name] = 'disk takes %d ms' % ms
        node.disk.set('slow %d' % ms)
    yield
    for node in victims.nodes:
        node.disk.set('')
        stage.away.pop(node.name)


@kind('crawling-leader', 'nodes', 'the same for the Raft leader')
def crawling_leader(stage: Stage, victims: Victims) -> Steps:
    make_leader(stage, victims.nodes[0])
    return crawling_disk(stage, victims)


def pause(stage: Stage, ones: list[Any]) -> Steps:
    for one in ones:
        stage.pause(one)
    yield
    for one in ones:
        stage.resume(one)


@kind('paused-node', 'nodes', 'a node is paused (SIGSTOP)')
def paused_node(stage: Stage, victims: Victims) -> Steps:
    return pause(stage, victims.nodes)


# --- the nodes' links ---

@cuts('node-node', 'links', 'a node\'s links to the others are one-way or '
      'silent')
def node_node(stage: Stage, victims: Victims) -> Pairs:
    return halfway(victims.nodes, list(stage.cluster), victims.dice)


@cuts('node-one-node', 'links', 'the same for only one of its links')
def node_one_node(stage: Stage, victims: Victims) -> Pairs:
    other = victims.dice.choice([node for node in stage.cluster
                                 if node not in victims.nodes])
    return halfway(victims.nodes, [other], victims.dice)


@cuts('node-relay', 'links', 'the same for its links to all relays')
def node_relay(stage: Stage, victims: Victims) -> Pairs:
    return halfway(victims.nodes, stage.relays, victims.dice)


# --- relays ---

@kind('paused-relay', 'relays', 'two relays are paused (SIGSTOP)')
def paused_relay(stage: Stage, victims: Victims) -> Steps:
    return pause(stage, victims.relays)


@cuts('relay-node', 'relays', 'two relays\' links to all nodes are one-way or '
      'silent')
def relay_node(stage: Stage, victims: Victims) -> Pairs:
    return halfway(victims.relays, list(stage.cluster), victims.dice)


@kind('paused-and-cut', 'relays', 'one relay is paused, and another one '
      'reaches no node')
def paused_and_cut(stage: Stage, victims: Victims) -> Steps:
    stage.cut('paused-and-cut', halfway(victims.relays[1:], list(stage.cluster),
                                        victims.dice))
    yield from pause(stage, victims.relays[:1])
    stage.cut('paused-and-cut', [])


@cuts('relay-majority', 'relays', 'two relays\' links to the majority are '
      'one-way or silent')
def relay_majority(stage: Stage, victims: Victims) -> Pairs:
    return halfway(victims.relays, [
        node for node in stage.cluster if node not in victims.nodes],
        victims.dice)


@cuts('relay-relay', 'relays', 'the same for their links to other relays')
def relay_relay(stage: Stage, victims: Victims) -> Pairs:
    return halfway(victims.relays, stage.relays, victims.dice)


@cuts('relay-client', 'relays', 'the same for their links to pages and workers')
def relay_client(stage: Stage, victims: Victims) -> Pairs:
    return halfway(victims.relays, clients(stage), victims.dice)


# --- connections and names ---

def forget(stage: Stage, ones: list[Any]) -> Steps:
    stage.space.forget([one.host for one in ones])
    yield
    stage.space.forget([])


@kind('forgotten', 'clients', 'a NAT forgets the connections of pages and '
      'workers; nothing else breaks')
def forgotten(stage: Stage, _victims: Victims) -> Steps:
    return forget(stage, clients(stage))


@kind('all-forgotten', 'clients', 'all connections are forgotten, also those '
      'of relays and nodes')
def all_forgotten(stage: Stage, _victims: Victims) -> Steps:
    return forget(stage, stage.relays + list(stage.cluster))


def reconnect(stage: Stage) -> None:
    """Only a new connection needs a name."""
    for one in clients(stage):
        one.host.end_streams()


@kind('silent-dns', 'clients', 'the first of two name servers is silent')
def silent_dns(stage: Stage, _victims: Victims) -> Steps:
    stage.dns.first_is_silent = True
    reconnect(stage)
    yield
    stage.dns.first_is_silent = False


@kind('slow-dns', 'clients', 'the name servers answer after 3 s')
def slow_dns(stage: Stage, _victims: Victims) -> Steps:
    stage.dns.delay_s = SLOW_NAMES_S
    reconnect(stage)
    yield
    stage.dns.delay_s = 0.0


@kind('silent-address', 'clients', 'each name\'s first address is silent')
def silent_address(stage: Stage, victims: Victims) -> Steps:
    """Takes a node's address, which pages and workers don't need."""
    node = victims.nodes[0]
    stage.cut('silent-address', both([node.name], names(clients(stage))))
    stage.dns.in_front = [node.host.address]
    reconnect(stage)
    yield
    stage.dns.in_front = []
    stage.cut('silent-address', [])
