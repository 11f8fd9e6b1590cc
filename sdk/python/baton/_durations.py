"""Reads the durations in the app's arguments."""
from __future__ import annotations

import datetime
import math
import re
from typing import SupportsFloat, Union, overload

Duration = Union[float, str, datetime.timedelta]

UNITS = {'ms': 0.001, 's': 1, 'min': 60, 'm': 60, 'h': 3600, 'd': 86400}
AMOUNT = rf'(\d+(?:\.\d+)?) *({"|".join(UNITS)}) *'


@overload
def seconds_of(name: str, duration: Duration) -> float:
    ...


@overload
def seconds_of(name: str, duration: None) -> None:
    ...


def seconds_of(name: str, duration: Duration | None) -> float | None:
    """`name` is the argument's name, for the error message."""
    if duration is None:
        return None
    if isinstance(duration, datetime.timedelta):
        return duration.total_seconds()
    if isinstance(duration, str):
        if re.fullmatch(f'[+-]?({AMOUNT})+', duration.strip()):
            total = sum(float(number) * UNITS[unit]
                        for number, unit in re.findall(AMOUNT, duration))
            return -total if '-' in duration else total
    elif (isinstance(duration, (int, float, SupportsFloat))
          and not math.isnan(duration)):
        return float(duration)
    kind = ValueError if isinstance(duration, (str, float)) else TypeError
    raise kind(f'{name}: expected a number of seconds, a timedelta, or text '
               f"such as '30s', '5m', '1h30m' or '1d', not {duration!r}")


def milliseconds_of(name: str, duration: Duration | None) -> int | None:
    if duration is None:
        return None
    if math.isinf(seconds := seconds_of(name, duration)):
        raise ValueError(f'{name}: expected a finite duration')
    return round(seconds * 1000)
