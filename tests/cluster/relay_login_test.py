"""Tokens as login services issue them, and JSON as backends write it, on each
path into a relay."""
import gzip
import http.client
import json
import os
import subprocess
import zlib
from typing import Any

import ws
from gateway import SECRET, Gateway, backend_token
from goodbyes import GROUP, ORIGIN, body_of, post, two_devices
from lab import BIN, PATIENCE, Lab, clean_environment, equal, run, until

TOKEN_BYTES_MAX = 32768
GET = {'op': 'get', 'user': 'alice', 'key': 'k'}


def longest(**claims: Any) -> tuple[str, str]:
    """Returns the longest good token, and the next one."""
    groups = (TOKEN_BYTES_MAX - len(ws.token(SECRET, **claims))) * 3 // 4
    made = [ws.token(SECRET, groups='g' * n, **claims)
            for n in range(groups - 32, groups)]
    at = sum(len(token) <= TOKEN_BYTES_MAX for token in made)
    return made[at - 1], made[at]


def closed(device: ws.Device) -> ws.Closed:
    try:
        device.wait('the end', lambda got: False)
    except ws.Closed as end:
        return end
    raise AssertionError('the connection stays')


def long_tokens(lab: Lab) -> None:
    relay = Gateway(lab, lab.cluster(size=1), origin=ORIGIN).start()
    good, too_long = longest()
    laptop, phone = two_devices(relay)
    for protocol in 'baton.v1', 'baton.v1.json':
        device = ws.Device(relay.address, good, protocol, protocol=protocol)
        device.grant()
        device.answer(leave={'tab': 1})
        end = closed(ws.Device(relay.address, too_long, protocol=protocol))
        assert end.code == 4101 and 'too long' in end.reason, end.reason
    state = os.urandom(60000)
    equal('goodbye', [post(relay, body_of(laptop, {'state': state}, token=one))
                      for one in (too_long, good)], [403, 200])
    equal('state', phone.grant(GROUP).state, state)
    phone.obey_token_limit()
    equal('renewal', phone.answer(token={'token': good}).status, 'OK')
    good, too_long = longest(baton_scope='baton:backend')
    equal('API', relay.post('/v1/state', GET, good)[0], 200)
    status, answer = relay.post('/v1/state', GET, too_long)
    assert status == 401 and 'too long' in answer['message'], answer


def signed(relay: Gateway, *arguments: str) -> str:
    return subprocess.run(
        [os.path.join(BIN, 'baton-token'), 'sign', '--secret-file',
         relay.settings['secret-file'], *arguments], env=clean_environment(),
        stdout=subprocess.PIPE, text=True, check=True).stdout.strip()


def beside_a_login_service(lab: Lab) -> None:
    """The recipe of docs/build/tokens.md, with every setting that concerns it."""
    relay = Gateway(lab, lab.cluster(size=1), issuer='https://login.example',
                    audience='app', namespace='personal', user_claim='oid',
                    namespace_claim='o.id', scope_claim='access.roles').start()
    path = os.path.join(lab.folder, 'relay.conf')
    with open(path, 'w', encoding='utf-8') as file:
        file.writelines('%s = %s\n' % item for item in relay.settings.items())
    status, answer = relay.post('/v1/state', GET, signed(relay, '--backend'))
    assert status == 401 and '--config' in answer['message'], answer
    for tenant in 'one', 'two':
        device = relay.device(claims={
            'iss': 'https://login.example', 'aud': 'app', 'oid': 2 ** 64 + 1,
            'o': {'id': tenant}, 'access': {'roles': ['session', 'lead']}})
        device.grant(GROUP)
        token = signed(relay, '--backend', '--config', path, '--ns', tenant)
        equal('sent', relay.post('/v1/send', {
            'user': 2 ** 64 + 1, 'data': tenant}, token)[0], 200)
        got = device.wait('the message', lambda got: got.delivery is not None)
        equal('data', json.loads(got.delivery.data), tenant)


def paths_that_miss_the_tenant(lab: Lab) -> None:
    """No mistake in namespace-claim merges tenants without a sign."""
    cluster = lab.cluster(size=1)
    claims = {'tenants': ['one'], 'firebase': {'tenant': 'one'}}
    for path in 'tenants[0]', 'firebase/tenant', '$.firebase.tenant':
        relay = Gateway(lab, cluster, namespace='all',
                        namespace_claim=path).start()
        try:
            relay.device(claims=claims).grant(GROUP)
        except ws.Closed as closed:
            equal(path, closed.code, 4101)
        else:
            equal('admitted', path, '$.firebase.tenant')
            until('a warning', lambda relay=relay: relay.said(
                'namespace_fallback'))


def foreign_scope(lab: Lab) -> None:
    cluster = lab.cluster(size=1)
    claims = {'scope': 'openid read write'}
    strict = Gateway(lab, cluster).start()
    got = strict.device(claims=claims).wait(
        'an answer', lambda got: got.state is not None)
    assert 'ignore-scope' in got.message, got
    checked = subprocess.run(
        [os.path.join(BIN, 'baton-token'), 'check', '--secret-file',
         strict.settings['secret-file'], ws.token(SECRET, **claims)],
        capture_output=True, text=True, check=True)
    assert 'ignore-scope' in checked.stderr, checked.stderr
    relay = Gateway(lab, cluster, ignore_scope=1).start()
    relay.device(claims=claims).grant(GROUP)
    limited = signed(relay, '--ns', 'acme', '--user', 'a', '--scope', 'read')
    equal('a limited token', ws.Device(relay.address, limited).wait(
        'an answer', lambda got: got.state is not None).status, 'NOT_ALLOWED')


def cut_text(lab: Lab) -> None:
    relay = Gateway(lab, lab.cluster(size=1)).start()
    device = relay.device()
    device.grant()
    cut = {'preview': 'See you \ud83d', '\ude00': 10 ** 400}
    relay.ok('/v1/send', user='alice', data=cut)
    got = device.wait('the message', lambda got: got.delivery is not None)
    equal('data', json.loads(got.delivery.data), cut)
    relay.ok('/v1/state', **dict(GET, op='set', value=cut))
    equal('get', relay.ok('/v1/state', **GET)['value'], cut)
    equal('list', relay.ok('/v1/state', op='list', user='alice')['keys'][0]
          ['value'], cut)


def compressed(lab: Lab) -> None:
    relay = Gateway(lab, lab.cluster(size=1)).start()
    text = json.dumps(GET).encode('utf-8-sig')
    full = text.ljust(256 << 10)
    for body, encoding, status, words in (
            (text, 'identity', 200, ''), (text, 'gzip', 200, ''),
            (gzip.compress(full), 'gzip', 200, ''),
            (gzip.compress(text), '', 200, ''),
            (gzip.compress(text[:9]) + gzip.compress(text[9:]), 'GZIP', 200, ''),
            (zlib.compress(text), 'deflate', 200, ''),
            (zlib.compress(text, wbits=12), 'deflate', 200, ''),
            (zlib.compress(text)[2:-4], 'deflate', 200, ''),
            (gzip.compress(full + b' '), 'gzip', 413, 'gzip'),
            (gzip.compress(text)[:-1], 'gzip', 400, 'gzip is damaged'),
            (b'\x0b\x00\x80{}\x03', 'br', 415, 'Content-Encoding is br'),
            (b'\x28\xb5\x2f\xfd\x00', '', 415, 'zstd'),
            (json.dumps(GET).encode('utf-16'), '', 400, 'UTF-16')):
        connection = http.client.HTTPConnection(relay.address, timeout=PATIENCE)
        connection.request('POST', '/v1/state', body, {
            'Authorization': 'Bearer ' + backend_token(),
            **({'Content-Encoding': encoding} if encoding else {})})
        answer = connection.getresponse()
        said = answer.read().decode()
        connection.close()
        assert answer.status == status and words in said, (body[:20], said)


if __name__ == '__main__':
    run([long_tokens, beside_a_login_service,
         paths_that_miss_the_tenant, foreign_scope, cut_text,
         compressed])
