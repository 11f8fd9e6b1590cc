"""As django_site.py, for uvicorn."""
import asyncio
import json
import os

import baton


async def work(term):
    try:
        await term.publish({'pid': os.getpid(), 'before': term.state or []})
        await asyncio.Event().wait()
    finally:
        term.state = [*(term.state or []), os.getpid()]


async def application(scope, receive, send):
    await receive()
    if scope['type'] == 'lifespan':
        async with elector:
            await send({'type': 'lifespan.startup.complete'})
            await receive()
        await send({'type': 'lifespan.shutdown.complete'})
    else:
        await send({'type': 'http.response.start', 'status': 200})
        await send({'type': 'http.response.body', 'body': json.dumps(
            {'pid': os.getpid(), 'leads': elector.is_leader}).encode()})


elector = baton.AsyncClient().elector(os.environ['GROUP'], on_elected=work,
                                      ttl=240)
