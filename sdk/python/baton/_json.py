"""The JSON that relays speak. A value that another language wrote can be read,
and written back at its size."""
from __future__ import annotations

import base64
import decimal
import json
import re
from typing import Any

from ._types import Fields

BYTES = '_base64'

_write = json.JSONEncoder(separators=(',', ':'), allow_nan=False,
                          ensure_ascii=False).encode
# int() refuses a text of more than 4,300 digits.
_read = json.JSONDecoder(
    parse_int=lambda digits: int(decimal.Decimal(digits))).raw_decode
_TOKEN = re.compile(r'[^\s,:]')


def without_bytes(fields: Fields) -> Fields:
    """Turns bytes into fields such as data_base64, and drops absent fields."""
    body = {}
    for name, value in fields.items():
        if isinstance(value, (bytes, bytearray)):
            body[name + BYTES] = base64.b64encode(value).decode()
        elif value is not None or name in ('data', 'value'):
            body[name] = value
    return body


def encode(fields: Fields) -> bytes:
    body = without_bytes(fields)
    try:
        text = _write(body)
    except (RecursionError, ValueError):
        text = _write_without_limits(body)
    # Half of a surrogate pair has no UTF-8, and becomes JSON's escape.
    return text.encode(errors='backslashreplace')


def decode(text: bytes) -> Any:
    try:
        return json.loads(text)
    except json.JSONDecodeError:
        raise
    except (RecursionError, ValueError):
        return _read_without_limits(text.decode())


def with_bytes(answer: Fields) -> Fields:
    """Decodes fields such as data_base64, but none in an app's own values."""
    for name in ('data', 'value', 'state'):
        if name + BYTES in answer:
            answer[name] = base64.b64decode(answer.pop(name + BYTES))
    for name in ('sessions', 'partitions', 'keys', 'versions'):
        for item in answer.get(name, ()):
            with_bytes(item)
    return answer


class _Mark(str):
    """Text between values."""


def _write_without_limits(value: Any) -> str:
    """Takes the depths and the integers that the module json refuses."""
    pieces: list[str] = []
    stack = [value]
    around: dict[int, None] = {}  # the ids of the open lists and objects
    while stack:
        one = stack.pop()
        if id(one) in around:
            raise ValueError('the value is circular')
        inner: list[Any] = []
        if isinstance(one, dict):
            around[id(one)] = None
            for name, item in one.items():
                inner += _Mark(','), _Mark(_write({name: 0})[1:-2]), item
            stack += reversed([_Mark('{'), *inner[1:], _Mark('}')])
        elif isinstance(one, (list, tuple)):
            around[id(one)] = None
            for item in one:
                inner += _Mark(','), item
            stack += reversed([_Mark('['), *inner[1:], _Mark(']')])
        elif isinstance(one, _Mark):
            pieces.append(one)
            if one in (']', '}'):
                around.popitem()
        elif type(one) is int:
            pieces.append(str(decimal.Decimal(one)))
        else:
            pieces.append(_write(one))
    return ''.join(pieces)


def _read_without_limits(text: str) -> Any:
    """Takes the depths and the integers that the module json refuses. It skips
    commas and colons, because the relay has checked them."""
    stack: list[list[Any]] = [[]]  # the items of each open list or object
    at = 0
    while token := _TOKEN.search(text, at):
        at = token.end()
        if token[0] in '[{':
            stack.append([])
            continue
        if token[0] not in ']}' or len(stack) == 1:
            value, at = _read(text, token.start())
        else:
            value = stack.pop()
            if token[0] == '}':
                value = dict(zip(map(str, value[::2]), value[1::2]))
        stack[-1].append(value)
    if len(stack) != 1 or len(stack[0]) != 1:
        raise ValueError('expected one whole JSON value')
    return stack[0][0]
