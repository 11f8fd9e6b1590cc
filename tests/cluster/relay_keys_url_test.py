"""A relay that fetches its keys from a login service: a small test server
on loopback, with TLS."""
import json
import os
import signal
import subprocess
import threading
import time

import wire
import ws
from authority import Authority
from gateway import Gateway
from lab import BIN, await_log, clean_environment, equal, run, until
from login_service import Login


def relay_of(lab, login, **settings):
    relay = Gateway(lab, lab.cluster(size=1), keys_url=login.url, **settings)
    del relay.settings['secret-file']
    return relay.start()


def enters(relay, token, device='laptop'):
    """Connects a device. It must be admitted at the first attempt."""
    made = ws.Device(relay.address, token, device)
    made.wait('welcome', lambda got: got.welcome is not None)
    return made


def check(*arguments):
    """Returns (exit code, output) of `baton-token check`."""
    made = subprocess.run(
        [os.path.join(BIN, 'baton-token'), 'check', *arguments],
        env=clean_environment(), stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, timeout=60, check=False)
    return made.returncode, made.stdout


def rotates(lab):
    """Users with tokens of a new key get in at once, without a file, a job
    or a restart. Messages behind a hello that waits for the key aren't
    lost. When the old key is removed, its users must renew their tokens."""
    ours = Authority(lab.folder, 'ours')
    login = Login(lab, ours)
    relay = relay_of(lab, login, keys_url_ca=ours.certificate)
    old = enters(relay, login.token(), 'old')
    old.grant()
    asked = login.asked
    equal('one request for keys', asked, 1)
    login.rotate()
    device = ws.Device(relay.address, login.token(), 'new', hello=False)
    device.send(hello={'version': 1, 'token': login.token(), 'device': 'new',
                       'tabs': [device.open_of(1, 'one')]})
    device.send(want_answer=True, update={'tab': 1, 'set_activity': True,
                                          'activity': 'behind the hello'})
    device.wait('an answer', lambda got: got.re == 1)
    equal('asked once more', login.asked, 2)
    # A renewed token may have a new key, too.
    login.rotate()
    device.obey_token_limit()
    equal('renewed', device.answer(token={'token': login.token()}).status, 'OK')
    login.rotate()
    login.forget()
    newest = enters(relay, login.token(), 'newest')
    end = old.socket.until_closed()
    equal('by a removed key', (end.code, end.reason),
          (4101, "the token's key isn't valid any more"))
    equal('others still work', newest.answer(update={'tab': 1}).status, 'OK')
    code, said = check('--keys-url', login.url, '--keys-url-ca',
                       ours.certificate, login.token())
    equal(said, code, 0)


def unknown_keys_cause_no_storm(lab):
    """Tokens with unknown keys cause few requests, however many come. Users
    with good tokens aren't disturbed."""
    login = Login(lab)
    relay = relay_of(lab, login, hello_ms=60000)
    token = login.token()
    header = ws.b64(b'{"alg":"ES256","kid":"forged"}')
    forged = header + '.' + token.split('.', 1)[1]
    began = time.monotonic()
    enters(relay, token)
    for number in range(3):
        crowd = [ws.Device(relay.address, forged, 'f%d' % at)
                 for at in range(20)]
        enters(relay, token, 'good-%d' % number)
        for device in crowd:
            end = device.socket.until_closed(30.0)
            equal('code', end.code, 4101)
            assert 'kid is "forged"' in end.reason, end.reason
    # The limit: five requests at once, then one every ten seconds.
    most = 6 + (time.monotonic() - began) / 10
    assert 4 <= login.asked <= most, (login.asked, most)


def waiting_is_limited(lab):
    """Messages that wait for a key may take 16 MiB. Later ones get "try
    again", while users with good tokens get in."""
    login = Login(lab)
    relay = relay_of(lab, login, hello_ms=60000)
    token = login.token()
    enters(relay, token)
    answers = threading.Event()

    def slow(_path):
        answers.wait(60.0)
        return 200, {}, login.jwks()
    login.reply = slow
    header = ws.b64(b'{"alg":"ES256","kid":"forged"}')
    body = wire.encode('TabFrame', {'hello': {
        'version': 1, 'token': header + '.' + token.split('.', 1)[1],
        'device': 'x', 'sends': [{'tab': 1, 'data': b'x' * 4000}] * 16}})
    crowd = [ws.Socket(relay.address)
             for _ in range((16 << 20) // len(body) + 1)]
    for number, socket in enumerate(crowd, 1):
        socket.send(body)
        # Too many incomplete messages would hit another limit.
        if number % 50 == 0 or socket is crowd[-1]:
            until('they have arrived', lambda n=number: relay.metric(
                'received_bytes_total') > n * len(body), 60.0)
    enters(relay, token, 'good')
    answers.set()
    ends = sorted((end.code, end.reason) for end in (
        socket.until_closed(30.0) for socket in crowd))
    equal('one too many', ends[0],
          (4003, 'too many clients wait for new keys: try again later'))
    equal('the others', {code for code, _ in ends[1:]}, {4101})


def outlives_the_service(lab):
    """While the service fails or sends nonsense, the old keys stay valid. Users
    with newer tokens get the answer to try again."""
    login = Login(lab)
    relay = relay_of(lab, login)
    good = login.token()
    enters(relay, good, 'first')
    login.rotate()
    newer = login.token()
    for number, reply in enumerate((
            (500, {}, b'no'), (200, {}, b'{"keys": []}'))):
        login.reply = reply
        end = ws.Device(relay.address, newer, 'newer').socket.until_closed(30.0)
        equal('code', end.code, 4003)
        assert 'try again' in end.reason, end.reason
        until('it is counted', lambda count=number + 1: relay.metric(
            'keys_fetch_failed_total') == count)
        enters(relay, good, 'good-%d' % number)
    await_log(relay.process, 'has no keys',
              'keys_not_fetched why="%s: HTTP status 500' % login.url)
    login.reply = None
    until('it is asked again', lambda: relay.metric('keys') == 2, 30.0)
    enters(relay, newer, 'newer')


def starts_before_the_service(lab):
    """The relay logs an error and admits users as soon as it has keys.
    SIGHUP makes it ask at once."""
    login = Login(lab)
    login.reply = (503, {}, b'')
    relay = relay_of(lab, login)
    until('the log has it',
          lambda: relay.said('error relay=relay keys_not_fetched'))
    until('the cluster is there', lambda: b'keys' in relay.get('/readyz')[2])
    equal('ready', relay.get('/readyz')[0], 503)
    login.reply = None
    until('keys', lambda: relay.metric('keys') == 1, 30.0)
    equal('ready', relay.get('/readyz')[0], 200)
    enters(relay, login.token())
    asked = login.asked
    relay.process.signal(signal.SIGHUP)
    until('it is asked', lambda: login.asked > asked)


def works_beside_a_file(lab):
    """A file of keys works beside the URL, even if that fails."""
    login, other = Login(lab), Login(lab, name='other')
    login.reply = (503, {}, b'')
    public = os.path.join(lab.folder, 'public.json')
    with open(public, 'wb') as file:
        file.write(other.jwks())
    relay = relay_of(lab, login, keys=public)
    enters(relay, other.token(), 'first')
    login.reply = None
    until('both', lambda: relay.metric('keys') == 2, 30.0)
    enters(relay, login.token(), 'second')
    enters(relay, other.token(), 'third')


def certificates_and_redirects(lab):
    """Trusted certificates and allowed redirects are the same for a relay
    and for `baton-token check`."""
    ours, strange = (Authority(lab.folder, name) for name in ('ours', 'strange'))
    safe, plain = Login(lab, ours), Login(lab, name='plain')
    token = safe.token()

    def says(words, *arguments, code=4):
        found, said = check(*arguments, token)
        equal(said, found, code)
        assert words in said, (words, said)
    trusted = ('--keys-url', safe.url, '--keys-url-ca', ours.certificate)
    public = os.path.join(lab.folder, 'public.json')
    with open(public, 'wb') as file:
        file.write(safe.jwks())
    says('good until', *trusted, code=0)
    says('certificate', '--keys-url', safe.url)
    says('certificate', *trusted[:3], strange.certificate)
    # Redirects may not change the scheme, and http:// allows none.
    for login, arguments, target, words, code in (
            (safe, trusted, safe.url + '/moved', 'good until', 0),
            (safe, trusted, plain.url, 'Protocol "http"', 4),
            (safe, trusted, 'file://' + public, 'Protocol "file"', 4),
            (plain, ('--keys-url', plain.url), plain.url + '/moved',
             plain.url + ': HTTP status 302', 4)):
        def moved(path, login=login, target=target):
            if path.endswith('/moved'):
                return 200, {}, login.jwks()
            return 302, {'Location': target}, b''
        login.reply = moved
        says(words, *arguments, code=code)
    safe.reply = (200, {}, b' ' * (1 << 20) + b'{}')
    says('more than 1 MiB', *trusted)
    safe.reply = (200, {}, json.dumps({'jwks_uri': plain.url}).encode())
    says('the keys are at ' + plain.url, *trusted)


if __name__ == '__main__':
    run([rotates, unknown_keys_cause_no_storm, waiting_is_limited,
         outlives_the_service, starts_before_the_service,
         works_beside_a_file, certificates_and_redirects])
