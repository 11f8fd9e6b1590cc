from __future__ import annotations

import json
from typing import AsyncGenerator, Sequence, cast
from urllib.parse import urlencode

from ._relays import Exchange, Relays, Route
from ._time import within
from ._types import BatonError, Event

# A relay sends a line each second, and refuses a stream within 6 s.
SILENCE = 5.0
START = 7.0


def _fields_of(block: bytes) -> dict[str, str]:
    return {name: value for name, _, value
            in (line.partition(': ') for line in block.decode().split('\n'))}


async def watch(relays: Relays, users: Sequence[str], types: Sequence[str],
                last_id: str) -> AsyncGenerator[Event, None]:
    if isinstance(users, str) or isinstance(types, str):
        raise TypeError('expected lists as users and types')
    query = [('user', user) for user in users]
    query += [('types', ','.join(types))] if types else []
    route = Route(relays)
    while True:
        headers = {'Last-Event-ID': last_id} if last_id else {}
        try:
            with Exchange(relays, route.relay) as exchange:
                stream = await exchange.ask('/v1/watch?' + urlencode(query),
                                            headers, None, START)
                rest = b''
                while piece := await within(SILENCE, stream.read()):
                    *blocks, rest = (rest + piece).split(b'\n\n')
                    for block in map(_fields_of, blocks):
                        event = json.loads(block.get('data', '{}'))
                        if event.get('type') == 'end':
                            raise BatonError(event['error'], event['message'],
                                             event['code'])
                        last_id = block.get('id', last_id)
                        if event:
                            route.succeeded()
                            yield cast(Event, dict(event, id=last_id))
                raise EOFError('the stream has ended')
        except BatonError as error:
            await route.retry(error)
