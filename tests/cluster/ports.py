"""Picks ports for servers that tests start as separate processes.

A port must stay reserved while its server starts or is down, even if other
tests run at the same time. So a process reserves a block of ten TCP ports by
binding the UDP port with the block's first number, and holds it until it exits.
examples/kit/ports.mjs follows the same convention."""
import random
import socket
import threading

BLOCK = 10
TRIES = 1000
# Above the ports of outgoing connections and of `baton dev --free-ports`.
SINGLE_PORTS = range(61000, 65400, BLOCK)
# The ports of `baton dev` lie in these blocks, plus its offset.
DEV_BLOCKS = range(7100, 7700, 100)
DEV_OFFSETS = range(3000, 24000, BLOCK)

_reservations: list[socket.socket] = []
_unused: list[int] = []
_lock = threading.Lock()


def reserve(first: int) -> bool:
    """Reserves a block. Returns False if it is reserved or partly in use."""
    reservation = socket.socket(type=socket.SOCK_DGRAM)
    try:
        reservation.bind(('127.0.0.1', first))
        for port in range(first, first + BLOCK):
            with socket.socket() as probe:
                probe.bind(('127.0.0.1', port))
    except OSError:
        reservation.close()
        return False
    _reservations.append(reservation)
    return True


def free_port() -> int:
    with _lock:
        for _ in range(TRIES):
            if _unused:
                return _unused.pop()
            first = random.choice(SINGLE_PORTS)
            if reserve(first):
                _unused.extend(range(first, first + BLOCK))
    raise AssertionError('no port is free')


def free_offset() -> int:
    """Returns a value for `baton dev --port-offset`."""
    for offset in random.sample(DEV_OFFSETS, TRIES):
        if all(reserve(first + offset) for first in DEV_BLOCKS):
            return offset
    raise AssertionError('no port offset is free')
