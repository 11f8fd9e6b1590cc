"""baton-token check and a relay with the same settings judge each token
alike."""
import json
import os
import re
import subprocess
import time

import ws
from gateway import SECRET, Gateway
from lab import BIN, await_log, clean_environment, equal, run

NOW = int(time.time())
SETTINGS = {'audience': 'relay', 'issuer': 'https://login.example/',
            'namespace': 'acme', 'user-claim': 'uid'}
GOOD = {'uid': 'alice', 'exp': NOW + 3600, 'aud': 'relay',
        'iss': 'https://login.example'}

# Changes to the valid claims (None removes one), and the claim that causes the
# refusal.
TOKENS = [
    ({}, None),
    ({'scope': 'openid profile email'}, None),
    ({'scope': ['openid', 'profile']}, None),
    ({'scope': ''}, None),
    ({'scp': ['openid']}, None),
    ({'scope': 'openid session'}, None),
    ({'scope': 'session', 'azp': 'app'}, None),
    ({'baton_scope': 'session lead', 'scope': 'openid'}, None),
    ({'baton_scope': ['session']}, None),
    ({'aud': ['account', 'relay']}, None),
    ({'exp': NOW + 3600.5, 'nbf': NOW + 0.25, 'iat': NOW + 9}, None),
    ({'ns': 'shop'}, None),
    ({'uid': 'auth0|65|x@y.example'}, None),
    ({'baton_scope': ''}, 'scope'),
    ({'scope': 'read,session'}, 'ignore-scope'),
    ({'scope': ['session']}, 'ignore-scope'),
    ({'scope': 7}, 'scope'),
    ({'baton_scope': {}}, 'baton_scope'),
    ({'aud': 'account'}, 'aud'),
    ({'aud': None}, 'aud'),
    ({'iss': 'http://login.example'}, 'iss'),
    ({'iss': None}, 'iss'),
    ({'exp': None}, 'exp'),
    ({'exp': NOW - 60}, 'exp'),
    ({'exp': str(NOW + 3600)}, 'exp'),
    ({'exp': (NOW + 3600) * 1000}, 'exp'),
    ({'nbf': NOW + 600}, 'nbf'),
    ({'iat': NOW + 600}, 'iat'),
    ({'uid': None, 'sub': 'alice'}, 'uid'),
    ({'uid': 'a/b'}, 'uid'),
    ({'uid': 7}, None),
    ({'uid': 10 ** 30, 'name': 'Al \ud83d'}, None),
    ({'uid': 7.5}, 'uid'),
    ({'groups': 'g' * 24000}, None),
    ({'groups': 'g' * 25000}, 'too long'),
    ({'ns': 'a/b'}, 'ns'),
    ({'dev': ''}, 'dev'),
]


def tokens():
    """Yields (description, token, the claim or part that causes the
    refusal)."""
    for changes, claim in TOKENS:
        claims = {key: value for key, value in dict(GOOD, **changes).items()
                  if value is not None}
        text = '%s.%s' % (ws.b64(b'{"alg":"HS256","typ":"JWT"}'),
                          ws.b64(json.dumps(claims).encode()))
        yield repr(changes), ws.signed(SECRET, text), claim
    good = ws.token(SECRET, **GOOD)
    body = good.split('.', 1)[1]
    yield 'another secret', ws.token(b'x' * 32, **GOOD), 'kid'
    yield 'opaque', 'ya29.a0AfB', 'three parts'
    yield 'encrypted', good + '.a.b', 'encrypted'
    for header, word in (({'alg': 'RS512'}, 'alg'), ({'alg': 'RS256'}, 'alg'),
                         ({'alg': 'HS256', 'kid': 'new'}, 'kid'),
                         ({'alg': 'none'}, 'alg'),
                         ({'alg': 'HS256', 'typ': 'logout+jwt'}, 'typ')):
        yield repr(header), '%s.%s' % (
            ws.b64(json.dumps(header).encode()), body), word


def check(relay_file, token):
    """Returns (exit code, output, first error)."""
    made = subprocess.run(
        [os.path.join(BIN, 'baton-token'), 'check', '--config', relay_file,
         token], env=clean_environment(), capture_output=True, text=True,
        timeout=60, check=False)
    return (made.returncode, made.stdout,
            made.stderr.partition('\n')[0].removeprefix('baton-token: '))


def asked(relay, token, device):
    """Returns the relay's error, or '' if the tab gets a session."""
    device = ws.Device(relay.address, token, device)
    try:
        device.wait('welcome', lambda got: got.welcome is not None)
        got = device.wait('an answer', lambda got: got.state is not None)
        device.socket.close()
        return got.message if got.status else ''
    except ws.Closed as end:
        equal('refused with', end.code, 4101)
        return end.reason


def check_agrees_with_the_relay(lab):
    relay = Gateway(lab, lab.cluster(size=1), **{
        name.replace('-', '_'): value for name, value in SETTINGS.items()})
    path = os.path.join(lab.folder, 'relay.conf')
    with open(path, 'w', encoding='utf-8') as file:
        file.writelines('%s = %s\n' % item for item in relay.settings.items())
    relay.settings = {'config': path}
    relay.start()
    for number, (what, token, claim) in enumerate(tokens()):
        code, printed, complaint = check(path, token)
        said = asked(relay, token, 'device-%d' % number)
        assert (said == '') == (code == 0), (what, said, complaint)
        equal(what, code, 2 if claim else 0)
        if claim:
            assert claim in said and claim in complaint, (
                what, said, complaint)
            # The client gets the same message, possibly cut off. Only the time
            # differs.
            start, whole = (re.sub(r' \d+, the time', ' N, the time', text)
                            for text in (said.split(' ... ')[0], complaint))
            assert printed or start in whole, (what, said, complaint)
    await_log(relay.process, 'token_refused claim=')
    assert 'a/b' not in relay.process.said(), relay.process.said()


if __name__ == '__main__':
    run([check_agrees_with_the_relay])
