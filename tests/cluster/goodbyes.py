"""Posts a closing page's goodbye to a relay, as a browser's beacon does."""
import http.client

import wire
import ws
from gateway import SECRET
from lab import PATIENCE

GROUP = 'LEVEL_GROUP'
ORIGIN = 'https://app.example'


def body_of(device, leave=None, tab=None, **hello):
    """The goodbye of a device's first tab. The arguments replace fields."""
    tabs = [{**device.open_of(1, 'one'), **(tab or {})}]
    return wire.encode('TabFrame', {'hello': {
        'version': 1, 'token': ws.token(SECRET), 'device': 'laptop',
        'tabs': tabs, **hello}}) + wire.encode('TabFrame', {
            'leave': {'tab': 1, 'state': b'half done', **(leave or {})}})


def post(relay, body, path='/ws?leave', origin=ORIGIN):
    connection = http.client.HTTPConnection(relay.address, timeout=PATIENCE)
    try:
        # The manual's proxy sets Connection for each request.
        connection.request('POST', path, body,
                           {'Origin': origin, 'Connection': 'upgrade'})
        return connection.getresponse().status
    finally:
        connection.close()


def two_devices(relay, **options):
    laptop = relay.device(**options)
    laptop.grant(GROUP)
    phone = relay.device(device='phone', **options)
    phone.grant()
    return laptop, phone
