"""Run a job once, take distributed locks and elect leaders with Baton.

    @baton.once('nightly-report', every='1d')    # on one of the replicas
    def report():
        send_report()

    with baton.lock('importer') as term:         # waits for its turn
        for step in steps:
            term.check()                         # raises once the term ends
            write(step, fence=term.epoch)
"""
from ._asyncio import AsyncClient
from ._elector import AsyncElector, Elector
from ._lock import AsyncLock, Lock
from ._sign import check_webhook, sign_token
from ._term import AsyncRun, AsyncTerm, Run, Term
from ._threads import Client, elector, lead, lead_partitions, lock, once
from ._types import (BatonError, Device, Event, HeldError, Job, JobRun, Leader,
                     Presence, Room, Sent, Tab, TermEnded, Version)

__all__ = [
    'AsyncClient', 'AsyncElector', 'AsyncLock', 'AsyncRun', 'AsyncTerm',
    'BatonError', 'Client', 'Device', 'Elector', 'Event', 'HeldError', 'Job',
    'JobRun', 'Leader', 'Lock', 'Presence', 'Room', 'Run', 'Sent', 'Tab',
    'Term', 'TermEnded', 'Version', 'check_webhook', 'elector', 'lead',
    'lead_partitions', 'lock', 'once', 'sign_token']
