"""Shows that a client would have lost its lease without its renewals."""
import os

from lab import PATIENCE, Node, until
from tenants import Client, ok


def let_a_lease_expire(leader: Node, ttl_ms: int,
                       via: Node | None = None) -> None:
    """Opens a lease that nobody renews, and waits until a lease expires."""
    def expired() -> float:
        return leader.metrics()['baton_leases_expired_total']

    before = expired()
    client = Client(via or leader)
    ok(client.ask(command={'open_lease': {'nonce': os.urandom(16),
                                          'ttl_ms': ttl_ms}}))
    until('an unrenewed lease expires', lambda: expired() > before,
          ttl_ms / 1000 + PATIENCE)
