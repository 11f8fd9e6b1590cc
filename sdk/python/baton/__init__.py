"""Lead, ask who leads, watch changes and reach pages, through Baton's relays.

    with baton.lead('nightly-report') as term:   # waits for its turn
        for step in steps:
            term.check()                         # raises once the term ends
            write(step, fence=term.epoch)
"""
from ._asyncio import AsyncClient
from ._sign import check_webhook, sign_token
from ._term import AsyncTerm, Term
from ._threads import Client, lead, lead_partitions
from ._types import (BatonError, Device, Event, Leader, Presence, Room, Sent,
                     Tab, TermEnded, Version)

__all__ = [
    'AsyncClient', 'AsyncTerm', 'BatonError', 'Client', 'Device', 'Event',
    'Leader', 'Presence', 'Room', 'Sent', 'Tab', 'Term', 'TermEnded',
    'Version', 'check_webhook', 'lead', 'lead_partitions', 'sign_token']
