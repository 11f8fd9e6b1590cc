"""A network that a test can cut. Every stream between nodes, or from clients to
nodes, goes through a byte proxy in this process.

Each node gets the proxies' addresses as its peers'. The Hello at the start of a
stream identifies the dialling node, so each direction of each pair can be cut
separately: cut('1', '2') holds back what node 1 sends to node 2. As with a
broken cable, a cut connection goes silent and isn't closed.

With `delays`, the proxy stands for distance instead. It doesn't read the Hellos
then, so the streams may have TLS, but can't be cut by their source."""
import collections
import selectors
import socket
import struct
import threading
import time

import wire

CLIENTS = 0   # all of them: the number of a node that a client's Hello has


class Link:
    """One stream. It buffers the bytes of a cut direction."""

    def __init__(self, net, dialled, target):
        self.net = net
        self.target = target      # the dialled node
        self.source = net.source  # the dialling node; None: no Hello yet
        self.near = dialled       # socket of the dialling node
        self.far = None           # socket of the target
        self.waiting = {True: b'', False: b''}   # forwards, backwards
        # (due, forwards, bytes) that are still under way
        self.travelling = collections.deque()
        self.closed = False

    def arrive(self):
        while self.travelling and self.travelling[0][0] <= time.monotonic():
            _, forwards, data = self.travelling.popleft()
            self.waiting[forwards] += data
            self.seen()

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

    def close(self):
        self.closed = True
        for sock in (self.near, self.far):
            if sock is not None:
                sock.close()


class Net:
    """Proxies for the peer ports, or the client ports, of all nodes of a
    cluster that hasn't started yet. `delays`: {node: seconds} for each
    direction of the streams to that node."""

    def __init__(self, cluster, port='peer', delays=None):
        self.source = CLIENTS if port == 'client' or delays else None
        self.delays = delays or {}
        self.cuts = set()
        self.links = []
        self.targets = {}
        self.selector = selectors.DefaultSelector()
        self.stopping = False
        addresses = {}
        for node in cluster:
            listener = socket.create_server(('127.0.0.1', 0))
            listener.setblocking(False)
            self.selector.register(listener, selectors.EVENT_READ, node.id)
            self.targets[node.id] = getattr(node, port)
            addresses[node.id] = '127.0.0.1:%d' % listener.getsockname()[1]
        every = ','.join('%d=%s' % item for item in addresses.items())
        for node in cluster:
            node.settings.update({port + 's': every,
                                  'listen-' + port: self.targets[node.id]})
            if port == 'client':
                node.client = addresses[node.id]
        self.thread = threading.Thread(target=self.run, daemon=True)
        self.thread.start()
        cluster.lab.undo.append(self.stop)

    def cut(self, source, target):
        self.cuts = self.cuts | {(source, target)}

    def isolate(self, node, others):
        """Cuts both directions between the node and each of the others."""
        for other in others:
            self.cut(node.id, other.id)
            self.cut(other.id, node.id)

    def heal(self):
        self.cuts = set()

    def stop(self):
        self.stopping = True
        self.thread.join(5)
        for link in self.links:
            link.close()
        for key in list(self.selector.get_map().values()):
            key.fileobj.close()

    # --- the thread ---

    def run(self):
        while not self.stopping:
            due = min((link.travelling[0][0] - time.monotonic()
                       for link in self.links if link.travelling), default=1)
            # Without delays, the thread has to notice a healed cut.
            idle = 0.2 if self.delays else 0.005
            for key, _ in self.selector.select(min(due, idle)):
                if isinstance(key.data, int):
                    self.accept(key.fileobj, key.data)
                else:
                    self.read(key.fileobj, *key.data)
            for link in self.links:
                link.arrive()
                for forwards in (True, False):
                    self.pass_on(link, forwards)
            self.links = [link for link in self.links if not link.closed]

    def accept(self, listener, target):
        near, _ = listener.accept()
        link = Link(self, near, target)
        host, port = self.targets[target].split(':')
        try:
            link.far = socket.create_connection((host, int(port)), 1)
        except OSError:
            near.close()
            return
        for sock, forwards in ((near, True), (link.far, False)):
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            self.selector.register(sock, selectors.EVENT_READ,
                                   (link, forwards))
        self.links.append(link)

    def read(self, sock, link, forwards):
        try:
            data = sock.recv(1 << 18)
        except OSError:
            data = b''
        if not data:
            self.drop(link)
            return
        link.travelling.append((
            time.monotonic() + self.delays.get(link.target, 0), forwards, data))

    def pass_on(self, link, forwards):
        data = link.waiting[forwards]
        if link.closed or not data or link.blocked(forwards):
            return
        try:
            (link.far if forwards else link.near).sendall(data)
            link.waiting[forwards] = b''
        except OSError:
            self.drop(link)

    def drop(self, link):
        for sock in (link.near, link.far):
            if sock.fileno() >= 0:
                self.selector.unregister(sock)
        link.close()
