"""A balancer for TCP, which a scenario can break halfway."""
from __future__ import annotations

import contextlib
import socket
import threading
import time
from typing import Callable

SILENCE = b''


def answer(code: int, body: str) -> bytes:
    return b'HTTP/1.1 %d No\r\nContent-Length: %d\r\n\r\n%s' % (
        code, len(body), body.encode())


UNAVAILABLE = answer(503, '{"error": "UNAVAILABLE", "message": "no majority"}')


class Stream:
    """One connection. With `says`, it gives that answer to each request."""

    def __init__(self, near: socket.socket, target: str,
                 says: bytes | None, delay_s: Callable[[], float]) -> None:
        host, port = target.split(':')
        self.says = says
        self.delay_s = delay_s
        self.was_reset = False
        self.last_request = b''
        self.ends = near, socket.create_connection((host, int(port)))
        for source, sink in (self.ends, self.ends[::-1]):
            source.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.copy, args=(source, sink),
                             daemon=True).start()

    def copy(self, source: socket.socket, sink: socket.socket) -> None:
        with source, contextlib.suppress(OSError):
            while data := self.receive(source):
                if self.says is None:
                    if data.startswith((b'POST ', b'HTTP/')):
                        time.sleep(self.delay_s())
                    sink.sendall(data)
                    if source is self.ends[0]:
                        self.last_request = data
                elif data.startswith((b'GET ', b'POST ')):
                    source.sendall(self.says)
        if self.says != SILENCE:
            self.close()

    def receive(self, source: socket.socket) -> bytes:
        try:
            return source.recv(65536)
        except ConnectionResetError:
            self.was_reset |= source is self.ends[0]
            raise

    def close(self) -> None:
        for end in self.ends:
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)


class Balancer:
    def __init__(self, target: str, says: bytes | None = None,
                 address: tuple[str, int] = ('127.0.0.1', 0)) -> None:
        self.target, self.says = target, says
        self.round_trip_s = 0.0  # added to each POST and its answer
        self.streams: list[Stream] = []
        self.lock = threading.Lock()
        self.listener = socket.create_server(address, backlog=128)
        self.address = '%s:%d' % self.listener.getsockname()
        self.url = 'http://' + self.address
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            near, _ = self.listener.accept()
            with self.lock, contextlib.suppress(OSError):
                self.streams.append(Stream(near, self.target, self.says,
                                           lambda: self.round_trip_s / 2))

    def spoil(self, says: bytes) -> list[Stream]:
        """The open connections say this for ever, and new ones work. Returns
        the connections so far, the oldest first."""
        with self.lock:
            for stream in self.streams:
                stream.says = says
            return list(self.streams)

    def switch(self, says: bytes | None) -> None:
        """Closes the connections. New ones say this, or work with None."""
        with self.lock:
            self.says = says
            while self.streams:
                self.streams.pop().close()
