"""Errors, and the shapes of answers. Those have the HTTP API's names."""
from __future__ import annotations

import dataclasses
from typing import Any, Literal, Optional, TypedDict, Union

Fields = dict[str, Any]
Consistency = Literal['linearizable', 'stale']
Reason = Literal['handoff', 'lost', 'expired', 'stopped', 'closed']
Right = Literal['read', 'write', 'send', 'lead']
Status = Literal['running', 'finished', 'failed']


@dataclasses.dataclass(frozen=True)
class Room:
    """A room that several users share. Pass it to a method in place of a user's
    name."""
    name: str


Group = Union[str, Room]


def named(group: Group) -> Fields:
    return {'room': group.name} if isinstance(group, Room) else {'user': group}


@dataclasses.dataclass(eq=False)
class BatonError(Exception):
    """Baton rejected a request, or no relay answered.

    `status` is a word such as CONFLICT. UNKNOWN means that the call may have
    taken effect. `code` is the HTTP status, or 0 if no relay answered. After a
    CONFLICT, `revision` is the key's current revision."""
    status: str
    message: str
    code: int = 0
    revision: int | None = None
    _retry_after = 0.0  # the seconds until a rate limit admits the request

    def __str__(self) -> str:
        return f'{self.status}: {self.message}'


class _WaitError(BatonError, TimeoutError):
    def __reduce__(self) -> tuple[Any, ...]:
        # Task queues pickle errors, and an OSError drops its arguments.
        return type(self), (self.status, self.message, self.code)


class HeldError(_WaitError):
    """Another process still held the lock when the timeout was reached."""


class Unreachable(_WaitError):
    """The wait is over, and the baton may be free."""


def describe(error: BaseException) -> str:
    """Returns a short text for the records that operators read."""
    name, text = type(error).__name__, str(error)[:200]
    return f'{name}: {text}' if text else name


@dataclasses.dataclass(eq=False)
class TermEnded(Exception):
    """The term has ended, so the work must stop.

    `why` is a more specific cause than `reason`, as shown by `baton why`, such
    as `demoted` or `outranked`. It is `max_run` if the work exceeded its
    maximum run time."""
    reason: Reason
    why: str = dataclasses.field(default='', repr=False)

    def __post_init__(self) -> None:
        usual = {'lost': 'unknown', 'expired': 'silent', 'stopped': 'closed'}
        self.why = self.why or usual.get(self.reason, self.reason)

    def __str__(self) -> str:
        if self.why == 'max_run':
            return 'the work exceeded its maximum run time'
        return {'handoff': 'a successor waits',
                'lost': 'the baton was taken away',
                'expired': 'the right ran out before a renewal',
                'stopped': 'the worker stops',
                'closed': 'the work has returned'}[self.reason]


class _Member(TypedDict, total=False):
    user: str  # only in a room


class Tab(_Member):
    device: str
    tab: str
    session: int


class _Optional(TypedDict, total=False):
    user: str  # one of these two names the group
    room: str
    role: str
    hint: str  # lists the named roles, if a call without one finds no holder
    age_ms: int  # only stale answers have these two
    age_unknown: bool
    value: Any  # if it was asked for, and the holder has published one


class Leader(_Optional):
    holder: Optional[Tab]
    backup: Optional[Tab]
    epoch: int
    since_ms: int
    handing_over: bool


class Device(_Member):
    device: str
    presence: Literal['active', 'away', 'frozen']
    tab: str
    epoch: int
    tabs: int
    sessions: list[Fields]
    activity: str
    capabilities: Fields
    features: list[str]


class HeldRole(_Member):
    role: str
    scope: Literal['group', 'device']
    device: str
    tab: str
    epoch: int


class _Roles(TypedDict, total=False):
    roles: list[HeldRole]  # older relays don't list them


class Presence(_Roles):
    devices: list[Device]
    stale: bool


class Sent(TypedDict):
    id: str
    correlation: str
    revision: int
    repeated: bool


class Version(TypedDict, total=False):
    key: str
    revision: int
    value: Any
    writer: str
    written_ms: int
    ttl_ms: int
    leader_only: bool
    deleted: bool
    expired: bool


class JobRun(TypedDict, total=False):
    key: str
    attempt: int
    epoch: int
    device: str
    began_ms: int
    took_ms: int
    outcome: Literal['running', 'finished', 'failed', 'lost']
    error: str


class Job(TypedDict):
    job: str
    every_ms: int
    overdue: bool
    runs: list[JobRun]


class Event(TypedDict, total=False):
    """An event from watch(). `type` determines which fields are present. Ignore
    unknown types, because newer relays may add more."""
    id: str
    type: str
    revision: int
    user: str
    room: str
    member: str
    role: str
    scope: Literal['group', 'device']
    device: Optional[str]
    tab: Optional[str]
    session: int
    epoch: int
    partition: int
    current_epoch: int
    status: Literal['online', 'away', 'offline']
    key: Optional[str]
    deleted: bool
    sender: Optional[str]
    kind: str
    message_id: str
    device_key: str
    reason: str
    end_reason: str  # of the previous term, or of the session
    win_reason: str
