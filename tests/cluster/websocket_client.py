"""A page made of Debian's python3-websockets, for websocket_rules_test.py.
websocket_client.mjs does the same with npm's ws."""
import asyncio
import json
import ssl
import sys
from typing import Any

import websockets


async def wait_for(page: Any, field: str) -> Any:
    while field not in (got := json.loads(await page.recv())):
        pass
    return got[field]


async def wait_for_both_tabs(page: Any) -> None:
    """A message reaches a tab once the relay has its session, and sees it in
    the group. Either can come first."""
    opened = seen = False
    while not (opened and seen):
        got = json.loads(await page.recv())
        opened |= got.get('state', {}).get('tab') == 2
        seen |= any(device.get('tabs') == 2
                    for device in got.get('view', {}).get('devices', []))


async def visit(plan: dict[str, Any]) -> dict[str, Any]:
    options: dict[str, Any] = {
        'subprotocols': ['other', 'baton.v1.json'],
        'compression': 'deflate' if plan['compress'] else None}
    if plan['authority']:
        options['ssl'] = ssl.create_default_context(cafile=plan['authority'])
    async with websockets.connect(plan['url'], **options) as page:
        await page.send(plan['hello'])
        await wait_for_both_tabs(page)
        await page.send([plan['send'][:999], plan['send'][999:]])
        delivery = await wait_for(page, 'delivery')
        await (await page.ping(b'there?'))
    return {'data': delivery['data'], 'code': page.close_code}


if __name__ == '__main__':
    print(json.dumps([asyncio.run(visit(one)) for one in json.load(sys.stdin)]))
