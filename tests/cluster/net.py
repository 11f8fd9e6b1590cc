"""A network that a test can cut. Every stream between nodes, or from clients to
nodes, goes through a byte proxy in this process.

Each node gets the proxies' addresses as its peers'. The Hello at the start of a
stream identifies the dialling node, so each direction of each pair can be cut
separately: cut('1', '2') holds back what node 1 sends to node 2. As with a
broken cable, a cut connection goes silent and isn't closed.

With `delays`, the proxy stands for distance instead. It doesn't read the Hellos
then, so the streams may have TLS, but can't be cut by their source."""
import collections
import functools
import struct
import threading
import time

import wire
from tcp_proxy import Connection, TcpProxy

CLIENTS = 0   # all of them: the number of a node that a client's Hello has
CHECKSUM_BYTES = 8


class Link(Connection):
    """One stream. It buffers the bytes of a cut direction."""

    def __init__(self, net, target):
        self.net = net
        self.target = target      # the dialled node
        self.source = net.source  # the dialling node; None: no Hello yet
        self.waiting = {True: b'', False: b''}   # forwards, backwards
        # (due, bytes) that are still under way
        self.travelling = {up: collections.deque() for up in self.waiting}
        self.locks = {up: threading.Lock() for up in self.waiting}
        self.partial = b''  # an incomplete frame of the dialling node
        self.checksum_n = 0  # bytes behind its next frame; the Hello has none

    def on_data(self, data, up):
        if up and self.net.lost_types is not None:
            data = self.without_lost_frames(data)
        self.travelling[up].append((
            time.monotonic() + self.net.delays.get(self.target, 0), data))
        self.deliver(up)
        if self.travelling[up] or any(self.waiting.values()):
            self.net.changed.set()

    def without_lost_frames(self, data):
        """Returns the frames that `data` completes, except the lost ones."""
        rest, kept = self.partial + data, b''
        while len(rest) >= 4:
            body_end = 4 + struct.unpack_from('>I', rest)[0]
            end = body_end + self.checksum_n
            if len(rest) < end:
                break
            frame = wire.decode('PeerFrame', rest[4:body_end])
            if frame.type not in self.net.lost_types:
                kept += rest[:end]
            rest, self.checksum_n = rest[end:], CHECKSUM_BYTES
        self.partial = rest
        return kept

    def deliver(self, up):
        """Forwards what has arrived. Returns when more is due, or None."""
        with self.locks[up]:
            travelling = self.travelling[up]
            while travelling and travelling[0][0] <= time.monotonic():
                self.waiting[up] += travelling.popleft()[1]
            self.seen()
            if self.waiting[up] and not self.blocked(up):
                data, self.waiting[up] = self.waiting[up], b''
                try:
                    self.forward(data, up)
                except OSError:
                    self.close()
            return travelling[0][0] if travelling else None

    def seen(self):
        """Identifies the dialling node by the first frame."""
        data = self.waiting[True]
        if self.source is not None or len(data) < 4:
            return
        n = struct.unpack_from('>I', data)[0]
        if len(data) >= 4 + n:
            frame = wire.decode('PeerFrame', data[4:4 + n])
            self.source = frame.hello.node if frame.hello else 0

    def blocked(self, forwards):
        if self.source is None:
            return True
        pair = (self.source, self.target) if forwards else (self.target,
                                                            self.source)
        return pair in self.net.cuts


class Net:
    """Proxies for the peer ports, or the client ports, of all nodes of a
    cluster that hasn't started yet. `delays`: {node: seconds} for each
    direction of the streams to that node. `lost_types`: the set of peer frame
    types to drop, which the test may change."""

    def __init__(self, cluster, port='peer', delays=None, lost_types=None):
        self.source = CLIENTS if port == 'client' or delays else None
        self.delays = delays or {}
        self.lost_types = lost_types
        self.cuts = set()
        self.changed = threading.Event()
        self.stopping = False
        self.targets = {node.id: getattr(node, port) for node in cluster}
        self.proxies = {
            number: TcpProxy(target, functools.partial(Link, self, number))
            for number, target in self.targets.items()}
        addresses = {number: proxy.address
                     for number, proxy in self.proxies.items()}
        every = ','.join('%d=%s' % item for item in addresses.items())
        for node in cluster:
            node.settings.update({port + 's': every,
                                  'listen-' + port: self.targets[node.id]})
            if port == 'client':
                node.client = addresses[node.id]
        threading.Thread(target=self.run, daemon=True).start()
        cluster.lab.undo.append(self.stop)

    @property
    def links(self):
        links = []
        for proxy in self.proxies.values():
            with proxy.lock:
                links += [one for one in proxy.connections if not one.closed]
        return links

    def cut(self, source, target):
        self.cuts = self.cuts | {(source, target)}

    def isolate(self, node, others):
        """Cuts both directions between the node and each of the others."""
        for other in others:
            self.cut(node.id, other.id)
            self.cut(other.id, node.id)

    def heal(self):
        self.cuts = set()
        self.changed.set()

    def stop(self):
        self.stopping = True
        self.changed.set()
        for proxy in self.proxies.values():
            proxy.close()

    def run(self):
        """Delivers the bytes that a delay or a cut has held back."""
        while not self.stopping:
            dues = [due for link in self.links for up in (True, False)
                    if (due := link.deliver(up))]
            self.changed.wait(min(dues) - time.monotonic() if dues else None)
            self.changed.clear()
