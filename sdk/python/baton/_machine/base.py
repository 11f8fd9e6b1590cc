from __future__ import annotations

import abc
from typing import Any

from .._types import Fields

Action = tuple[str, Fields]


class Machine(abc.ABC):
    """Turns events into actions. The method `_on_x` handles the event `x`."""

    _now: float
    _actions: list[Action]

    @property
    @abc.abstractmethod
    def wake_at(self) -> float:
        """When the machine needs the event `tick`, or infinity."""

    def step(self, now: float, event: str, fields: Fields) -> list[Action]:
        self._now, self._actions = now, []
        self._handle(event, fields)
        return self._actions

    def _handle(self, event: str, fields: Fields) -> None:
        getattr(self, '_on_' + event)(**fields)

    def _emit(self, action: str, **fields: Any) -> None:
        self._actions.append((action, fields))
