"""A TCP proxy in the test's process. To inject a fault, subclass Connection."""
import contextlib
import socket
import threading
from collections.abc import Callable


class Connection:
    """A client's connection through the proxy. Each direction has its own
    thread, so the hooks may block. `up` is the direction towards the server."""

    def start(self, client: socket.socket, server: socket.socket) -> None:
        self.client, self.server = client, server
        self.was_reset = False  # by the client
        self.closed = False
        for end in (client, server):
            end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        threading.Thread(target=self.serve, daemon=True).start()

    def on_data(self, data: bytes, up: bool) -> None:
        self.forward(data, up)

    def on_end(self, up: bool) -> None:
        self.close()

    def forward(self, data: bytes, up: bool) -> None:
        (self.server if up else self.client).sendall(data)

    def close(self) -> None:
        self.closed = True
        for end in (self.client, self.server):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def serve(self) -> None:
        with self.client, self.server:
            down = threading.Thread(target=self.copy, args=[False], daemon=True)
            down.start()
            self.copy(True)
            down.join()

    def copy(self, up: bool) -> None:
        with contextlib.suppress(OSError):
            while data := self.receive(up):
                self.on_data(data, up)
        self.on_end(up)

    def receive(self, up: bool) -> bytes:
        try:
            return (self.client if up else self.server).recv(1 << 18)
        except ConnectionResetError:
            self.was_reset |= up
            raise


class TcpProxy:
    """Forwards to `target`, which is HOST:PORT. `connections` lists the oldest
    first, and doesn't change while `lock` is held."""

    def __init__(self, target: str,
                 new_connection: Callable[[], Connection] = Connection,
                 listen: tuple[str, int] = ('127.0.0.1', 0)) -> None:
        self.target = target
        self.new_connection = new_connection
        self.connections: list[Connection] = []
        self.lock = threading.Lock()
        self.listener = socket.create_server(listen, backlog=128)
        self.address = '%s:%d' % self.listener.getsockname()
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        with self.listener, contextlib.suppress(OSError):
            while True:
                self.connect(self.listener.accept()[0])

    def connect(self, client: socket.socket) -> None:
        host, port = self.target.split(':')
        try:
            server = socket.create_connection((host, int(port)))
        except OSError:
            client.close()
            return
        with self.lock:
            connection = self.new_connection()
            connection.start(client, server)
            self.connections.append(connection)

    def close(self) -> None:
        self.listener.shutdown(socket.SHUT_RDWR)
        with self.lock:
            for connection in self.connections:
                connection.close()
