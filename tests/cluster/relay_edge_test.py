"""Access to a relay's WebSocket: origins, subprotocols and tokens. Also its
pages and TLS."""
import gzip
import os
import re
import shutil
import ssl
import time

import ws
from authority import Authority
from gateway import SECRET, Gateway
from lab import equal, run, until


def refused(relay, **options):
    """Returns the HTTP status of a WebSocket upgrade."""
    try:
        ws.Socket(relay.address, **options).close()
    except ws.Refused as answer:
        return answer.status
    return 101


def answer_to_nonsense(relay, origin, **headers):
    """Returns 4202 if the relay accepts pages of this Origin, else 4201."""
    socket = ws.Socket(relay.address, Origin=origin, **headers)
    try:
        socket.send(b'\xff')
    except OSError:
        pass  # the relay has already closed the connection
    return socket.until_closed().code


def origins(lab):
    cluster = lab.cluster(size=1)
    own = Gateway(lab, cluster, 'own').start()
    page = 'http://' + own.address
    equal('same host', answer_to_nonsense(own, page), 4202)
    equal('another', answer_to_nonsense(own, 'http://evil.example'), 4201)
    until('the log has it',
          lambda: own.said('origin_refused origin="http://evil.example"'))
    for host, code in (('App.example:443', 4202), ('app.example:8443', 4201)):
        equal(host, answer_to_nonsense(own, 'https://app.example', Host=host),
              code)
    equal('sandbox', answer_to_nonsense(own, 'null'), 4201)
    equal('no browser', refused(own), 101)
    listed = Gateway(lab, cluster, 'listed', origin='https://a.example,'
                     'https://b.example:8443').start()
    equal('first', answer_to_nonsense(listed, 'https://a.example'), 4202)
    equal('second', answer_to_nonsense(listed, 'https://b.example:8443'), 4202)
    for other in ('https://a.example.evil', 'http://a.example',
                  'https://b.example', page):
        equal(other, answer_to_nonsense(listed, other), 4201)
    equal('count', listed.metric('refused_origin_total'), 4)


def extensions(lab):
    relay = Gateway(lab, lab.cluster(size=1), origin='Chrome-Extension://abc/,'
                    'moz-extension://,capacitor://localhost,'
                    'https://*.app.example:443').start()
    for origin in ('chrome-extension://abc', 'moz-extension://4f0e-77',
                   'capacitor://localhost', 'https://eu.app.example'):
        equal(origin, answer_to_nonsense(relay, origin), 4202)
    for origin in ('chrome-extension://abd', 'https://app.example',
                   'https://myapp.example', 'null'):
        equal(origin, answer_to_nonsense(relay, origin), 4201)
    claims = {'baton_origin': ['HTTPS://EU.app.example/', 'moz-extension://*',
                               'https://other.example']}
    for number, origin in enumerate(('https://eu.app.example',
                                     'moz-extension://4f0e-77')):
        relay.device(device=str(number), claims=claims, Origin=origin).grant()
    closed = relay.device(claims=claims, Origin='https://us.app.example') \
        .socket.until_closed()
    equal('not in the token', closed.code, 4201)
    assert 'baton_origin' in closed.reason, closed.reason
    equal('only in the token',
          answer_to_nonsense(relay, 'https://other.example'), 4201)
    relay.device(claims=claims).grant()
    equal('a wrong pattern', relay.device(claims={'baton_origin': 'a.example'})
          .socket.until_closed().code, 4101)


def subprotocols(lab):
    relay = Gateway(lab, lab.cluster(size=1)).start()
    for asked in (None, 'soap', 'http', 'listen', 'baton.v2'):
        equal(asked, refused(relay, protocol=asked), 400)
    for asked in ('http, baton.v1', 'listen, baton.v1'):
        equal(asked, ws.Socket(relay.address, asked).protocol, 'baton.v1')
    both = ws.Socket(relay.address, protocol='other, baton.v1.json, baton.v1')
    equal('first that fits', both.protocol, 'baton.v1.json')


def tokens(lab):
    relay = Gateway(lab, lab.cluster(size=1)).start()
    good = ws.token(SECRET)
    for what, text in (
            ('forged', ws.token(b'another secret that is long enough')),
            ('expired', ws.token(SECRET, ttl=-60)), ('empty', ''),
            ('cut', good[:-4]), ('nobody', ws.token(SECRET, user='')),
            ('too early', ws.token(SECRET, nbf=int(time.time()) + 600))):
        closed = ws.Device(relay.address, text).socket.until_closed()
        equal(what, closed.code, 4101)
        assert closed.reason, what
    equal('other device', relay.device(claims={'dev': 'phone'})
          .socket.until_closed().code, 4201)


def pages(lab):
    web = os.path.join(lab.folder, 'web')
    os.makedirs(os.path.join(web, 'deep'))
    for name, text in (('client.js', 'export {};\n'), ('.hidden', 'no'),
                       ('deep/page.html', '<p>'), ('big.js', 'x' * 200000)):
        with open(os.path.join(web, name), 'w', encoding='utf-8') as file:
            file.write(text)
    with open(os.path.join(lab.folder, 'outside.js'), 'w',
              encoding='utf-8') as file:
        file.write('no')
    relay = Gateway(lab, lab.cluster(size=1), web=web, demo=web).start()
    code, headers, body = relay.get('/baton/client.js')
    equal('page', (code, headers['content-type'], body),
          (200, 'text/javascript; charset=utf-8', b'export {};\n'))
    equal('a browser asks for a newer file', headers['cache-control'],
          'no-cache')
    equal('again', relay.get('/baton/client.js',
                             If_None_Match=headers['etag'])[0], 304)
    code, headers, body = relay.get('/baton/client.js', 'HEAD')
    equal('HEAD', (code, headers['content-length'], body), (200, '11', b''))
    equal('big', len(relay.get('/baton/big.js')[2]), 200000)
    packed = gzip.compress(b'export {};\n')
    with open(os.path.join(web, 'client.js.gz'), 'wb') as file:
        file.write(packed)
    code, headers, body = relay.get('/baton/client.js',
                                    Accept_Encoding='gzip, deflate, br, zstd')
    equal('gzipped', (headers['content-type'], headers['content-encoding'],
                      headers['vary'], body),
          ('text/javascript; charset=utf-8', 'gzip', 'accept-encoding', packed))
    for offer in ('gzip;q=0.8', 'br;q=0, GZIP ; q=0.001', 'gzip;q=1.0'):
        equal(offer, relay.get('/baton/client.js', Accept_Encoding=offer)[2],
              packed)
    for other in ('br', 'gzip;q=0, br', 'gzip; Q=0.000', 'nogzip', None):
        more = {'Accept_Encoding': other} if other else {}
        code, headers, body = relay.get('/baton/client.js', **more)
        equal(other, (headers.get('content-encoding'), body),
              (None, b'export {};\n'))
    equal('deep', relay.get('/demo/deep/page.html')[2], b'<p>')
    for path in ('/baton/../outside.js', '/baton/%2e%2e/outside.js',
                 '/baton/..%2foutside.js', '/baton/.hidden', '/baton/deep',
                 '/baton//etc/passwd', '/baton/', '/nothing',
                 '/baton/x' + 'y' * 3000, '/%zz'):
        code, _, body = relay.get(path)
        assert code in (400, 403, 404, 414), (path, code)
        assert b'no' != body, path
    equal('NUL', relay.get('/baton/client.js%00.html')[0], 400)
    equal('POST', relay.get('/healthz', 'POST')[0], 405)
    assert b'baton_relay_connections 0\n' in relay.get('/metrics')[2]


def foreign_web_folder(lab):
    """The relay serves a `web` folder beside the program only if it has the
    library."""
    installed = os.path.join(lab.folder, 'installed')
    for folder in ('bin', 'web', 'share/baton/web'):
        os.makedirs(os.path.join(installed, folder))
    for path, text in (('web/private.json', 'no'),
                       ('share/baton/web/client.js', 'export {};')):
        with open(os.path.join(installed, path), 'w',
                  encoding='utf-8') as file:
            file.write(text)
    relay = Gateway(lab, lab.cluster(size=1))
    relay.program = shutil.copy(relay.program, os.path.join(installed, 'bin'))
    relay.start()
    equal('not the library', relay.get('/baton/private.json')[0], 404)
    equal('the library', relay.get('/baton/client.js')[2], b'export {};')


def metrics(lab):
    """Prometheus expects each family once, with its help and type before
    its samples."""
    relay = Gateway(lab, lab.cluster(size=1)).start()
    relay.device().grant()
    code, headers, body = relay.get('/metrics')
    equal('page', (code, headers['content-type']),
          (200, 'text/plain; version=0.0.4; charset=utf-8'))
    families, samples = {}, []
    for line in body.decode().splitlines():
        found = re.fullmatch(r'# (HELP|TYPE) (\w+) (.+)', line)
        if found and found[1] == 'HELP':
            assert found[2] not in families, line
            families[found[2]] = None
        elif found:
            equal(line, list(families)[-1], found[2])
            families[found[2]] = found[3]
        else:
            sample = re.fullmatch(r'(\w+?)(_bucket|_sum|_count)?'
                                  r'(\{\w+="[^"]*"\})? ([0-9.]+)', line)
            assert sample, line
            name = sample[1]
            if families[list(families)[-1]] != 'histogram':
                name += sample[2] or ''
            equal(line, name, list(families)[-1])
            samples.append(line.split()[0])
    equal('once each', len(samples), len(set(samples)))
    for name, kind in families.items():
        assert name.startswith('baton_relay_'), name
        equal(name, kind == 'counter', name.endswith('_total'))


def speaks_tls(lab):
    authority = Authority(lab.folder, 'web')
    authority.issue('relay')
    base = os.path.join(authority.folder, 'relay')
    relay = Gateway(lab, lab.cluster(size=1), tls_cert=base + '.crt',
                    tls_key=base + '.key').start()
    trust = ssl.create_default_context(cafile=authority.certificate)
    device = relay.device(tls=trust)
    device.wait('welcome', lambda got: got.welcome is not None)
    device.wait('a grant', lambda got: got.grant is not None)


def certificate_is_renewed(lab):
    authority = Authority(lab.folder, 'web')
    names = ('old', 'new')
    for name in names:
        authority.issue(name)

    def use(name):
        for end in ('.key', '.crt'):
            shutil.copy(os.path.join(authority.folder, name + end), here + end)
    here = os.path.join(lab.folder, 'served')
    use('old')
    relay = Gateway(lab, lab.cluster(size=1), tls_cert=here + '.crt',
                    tls_key=here + '.key').start()
    trust = ssl.create_default_context(cafile=authority.certificate)

    def shown():
        socket = ws.Socket(relay.address, tls=trust)
        subject = socket.sock.getpeercert()['subject']
        socket.abort()
        return dict(part[0] for part in subject)['commonName']
    equal('before', shown(), 'old')
    use('new')
    until('the new one is shown', lambda: shown() == 'new')


if __name__ == '__main__':
    run([origins, extensions,
         subprotocols, tokens, pages, foreign_web_folder, metrics,
         speaks_tls, certificate_is_renewed])
