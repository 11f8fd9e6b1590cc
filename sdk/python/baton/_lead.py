"""Drives a LockMachine for one call of lead() or lock(), or for a job."""
from __future__ import annotations

import asyncio
from typing import Any

from ._claim import Claim, ClaimDriver
from ._http import refusal_of
from ._machine.lock import LockFailure, LockMachine, LockOutcome
from ._renewals import Renewals
from ._route import Route
from ._session import Session, process_name
from ._term import AsyncTerm
from ._time import now, now_ms
from ._types import Fields, HeldError, Reason, TermEnded


class LockDriver(ClaimDriver[LockMachine]):
    """With `insists`, and for a try, the relays get at least the client's
    timeout to answer, however short the wait for the holder is."""

    def __init__(self, claim: Claim, route: Route, term_class: type[AsyncTerm],
                 insists: bool = False) -> None:
        options, relays = claim.options, claim.relays
        is_try = claim.timeout <= 0
        wait_until = now() + claim.timeout
        # An answer is of no use after this: a holder's is the end of its right.
        self.deadline = wait_until
        if insists or is_try:
            self.deadline = max(wait_until, now() + relays.timeout)
        super().__init__(
            LockMachine(options.ttl_ms, len(relays.pools), wait_until * 1000,
                        self.deadline * 1000), claim, route)

        defaults: Fields = {'try': True} if is_try else {}
        device = options.fields.get('device')
        if device is None and not options.fields.get('slots'):
            device, defaults['in_order'] = process_name(), True
        self._session = Session(route, options, defaults, device=device)
        self._term_class = term_class
        self.state_refusal: Exception | None = None

        # Only locks of one kind share renewals. Older relays refuse roles.
        self.kind = (id(asyncio.get_running_loop()), options.ttl_ms,
                     bool(options.fields.get('role')))
        self.to_renew: list[Fields | str] = []
        self._renewals: Renewals | None = None

    # The caller's side

    def release(self, failure: str | None = None) -> None:
        if self.machine.holds or self.machine.state == 'lost':
            term = self.begun.result()
            term._end('closed')
            self.step('returned', **term._take_result()._asdict())
        else:
            self.stop()

    def _error_after_work(self, outcome: str) -> Exception | None:
        if outcome == 'released':
            return self._error_for_state(self.state_refusal)
        term = self.begun.result()
        loss = term._error()
        if loss.reason != outcome:
            loss = TermEnded('lost' if outcome == 'lost' else 'expired')
        if self.claim.is_safe:
            return loss
        if not term._end_seen:
            name = self.options.name
            self.claim.relays.warn(
                (name, 'outlived'), f'the work on {name} outlived its term '
                f'({loss}), so another holder may have run at the same time; '
                'use lock(), which survives a blocked event loop and raises '
                'an error after a loss')
        return self._error_for_state(self.state_refusal)

    # Answers

    def take_renewal(self, sent: float, roles: list[Fields],
                     crowded: bool) -> None:
        if self.machine.state == 'closing':
            return  # the close has overtaken this renewal
        if len(roles) > 1 or 'error' not in roles[0]:
            self.step('answered', sent=sent, roles=roles, crowded=crowded)
        elif roles[0]['error'] == 'EXPIRED':
            self.step('failed', failure='gone')
        else:
            self._send(lambda: self._recover(refusal_of(roles[0], 503)))

    def take_steady_renewal(self, at: float, sent: float,
                            role: Fields) -> float | None:
        """Returns the `answer_by` of the next renewal, which the caller queues,
        or None if the answer needs take_renewal()."""
        if not (times := self.machine.extend_steadily(at, sent, role)):
            return None
        self._do_extend(times[0])
        return times[1] if self.machine.state == 'leading' else None

    def fail(self, failure: LockFailure, error: BaseException) -> None:
        self.error = error
        self.step('failed', failure=failure)

    async def _recover(self, error: Exception) -> None:
        refusal = await self.route.recover(error)
        self.fail('refused' if refusal else 'retry', refusal or error)

    # The machine's actions

    def _do_open(self, new_id: bool) -> None:
        if new_id:
            self._session.change_id()
        self._send(self._open)

    async def _open(self) -> None:
        try:
            async with self.claim.relays.limit('open'):
                self.route.catch_up()
                sent = now_ms()
                answer = await self._session.open(self.deadline)
        except HeldError as error:
            self.fail('held', error)
        except Exception as error:
            await self._recover(error)
        else:
            self.step('answered', sent=sent,
                      roles=answer.get('sessions', [answer]))

    def _do_renew(self, sessions: list[str], seen: str | None,
                  answer_by: float) -> None:
        to_renew: list[Fields | str] = (
            [{'session': sessions[0], 'seen': seen}] if seen else [*sessions])
        # Thousands of new long-lived lists would keep the collector busy.
        if to_renew != self.to_renew:
            self.to_renew = to_renew
        self._renewals = Renewals.of(self)
        self._renewals.step('add', lock=self, sessions=len(sessions),
                            answer_by=answer_by)

    def _do_begin(self, session: str, slot: int, epoch: int, state: Any,
                  until: float) -> None:
        fields = self.options.fields
        scope = ({'slot': slot, 'pool': fields['pool']} if fields.get('slots')
                 else {'role': fields.get('role')})
        self.deadline = until / 1000
        term = self._term_class(epoch, state, self.deadline, slot=slot)
        term._linked = self._session.link(session, **scope)
        self._begin_work(term)

    def _do_extend(self, until: float) -> None:
        term = self.begun.result()
        term._until = self.deadline = until / 1000
        if term._block_loop and term._block_loop.is_closed():
            self.release()  # the block can never end

    def _do_end(self, reason: Reason, why: str) -> None:
        self.begun.result()._end(reason, why)

    def _do_late(self, took_ms: float) -> None:
        self._session.report_late(took_ms)

    def _do_close(self, requests: list[Fields], hurry: bool) -> None:
        if self._renewals:
            self._renewals.step('remove', lock=self)
        self._send(lambda: self._close(requests, hurry))

    async def _close(self, requests: list[Fields], hurry: bool) -> None:
        # The close ends a waiting renewal, which saves that connection.
        self.state_refusal = await self._session.close(requests, hurry)
        if self._renewals and (abandoned := self._renewals.leave(self)):
            await asyncio.wait([abandoned])
        self.step('closed')

    def _do_done(self, outcome: LockOutcome) -> None:
        self._hang_up()
        self.done.set_result(outcome)
