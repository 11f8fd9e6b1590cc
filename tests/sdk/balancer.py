"""A balancer for TCP, which a scenario can break halfway."""
from __future__ import annotations

import time

from tcp_proxy import Connection, TcpProxy

SILENCE = b''


def answer(code: int, body: str) -> bytes:
    return b'HTTP/1.1 %d No\r\nContent-Length: %d\r\n\r\n%s' % (
        code, len(body), body.encode())


UNAVAILABLE = answer(503, '{"error": "UNAVAILABLE", "message": "no majority"}')


class Stream(Connection):
    """One connection. With `says`, it gives that answer to each request."""

    def __init__(self, balancer: Balancer) -> None:
        self.balancer = balancer
        self.says = balancer.says
        self.last_request = b''

    def on_data(self, data: bytes, up: bool) -> None:
        if self.says is not None:
            if data.startswith((b'GET ', b'POST ')):
                self.client.sendall(self.says)
        elif self.balancer.silent_from and self.balancer.silent_from in data:
            self.balancer.switch(SILENCE)
        else:
            if data.startswith((b'POST ', b'HTTP/')):
                time.sleep(self.balancer.round_trip_s / 2)
            self.forward(data, up)
            if up:
                self.last_request = data

    def on_end(self, up: bool) -> None:
        if self.says != SILENCE:
            self.close()


class Balancer(TcpProxy):
    def __init__(self, target: str, says: bytes | None = None,
                 address: tuple[str, int] = ('127.0.0.1', 0)) -> None:
        self.says = says
        self.round_trip_s = 0.0  # added to each POST and its answer
        self.silent_from = b''   # these bytes trigger switch(SILENCE)
        super().__init__(target, lambda: Stream(self), address)
        self.url = 'http://' + self.address

    def spoil(self, says: bytes) -> list[Stream]:
        """The open connections say this for ever, and new ones work. Returns
        the connections so far, the oldest first."""
        with self.lock:
            for stream in self.connections:
                stream.says = says
            return list(self.connections)

    def switch(self, says: bytes | None) -> None:
        """Closes the connections. New ones say this, or work with None."""
        with self.lock:
            self.says = says
            while self.connections:
                self.connections.pop().close()
