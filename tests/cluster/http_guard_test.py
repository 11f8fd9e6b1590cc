"""TLS, bearer tokens and names for a node's HTTP, and tokens for a relay's
status pages."""
import http.client
import os
import signal
import socket
import ssl

from authority import Authority
from gateway import Gateway
from lab import PATIENCE, equal, run, until
from tenants import Client, Tenants, ok, token_of

OLD, NEW = 'the-old-token-0123456789', 'the-new-token-0123456789'
GUARDED = ('/metrics', '/metrics?x=/healthz', '/status', '/overview',
           '/v1/sessions/acme', '/v1/usage/acme', '/healthz/../status',
           '/page/../status', '/')


def put(lab, name, text):
    """Writes or replaces a file as operators should, by a rename."""
    path = os.path.join(lab.folder, name)
    with open(path + '.new', 'w', encoding='utf-8') as file:
        file.write(text)
    os.rename(path + '.new', path)
    return path


def get(address, path, token=None, tls=None, **headers):
    """Returns the response, with its text in `text`."""
    connection = http.client.HTTPConnection(address, timeout=PATIENCE) \
        if tls is None else http.client.HTTPSConnection(
            address, timeout=PATIENCE, context=tls)
    if token is not None:
        headers['Authorization'] = 'Bearer ' + token
    try:
        connection.request('GET', path, headers=headers)
        answer = connection.getresponse()
        answer.text = answer.read().decode()
        return answer
    finally:
        connection.close()


def the_root_serves_people_and_programs(lab):
    node = lab.cluster(size=1).leader()
    for accept in ({}, {'Accept': '*/*'}, {'Accept': 'application/json'}):
        answer = get(node.http, '/', **accept)
        assert answer.status == 404 and '/v1/leader' in answer.text, answer.text
    answer = get(node.http, '/', Accept='text/html,' + 'x' * 20000,
                 Authorization='Negotiate ' + 'y' * 15000)
    equal('the page', (answer.status, answer.text[:15]),
          (200, '<!doctype html>'))
    policy = answer.getheader('Content-Security-Policy')
    assert "default-src 'none'" in policy and 'unsafe' not in policy, policy


def only_probes_are_open(lab):
    cluster = lab.cluster(size=1, http_token_file=put(lab, 'tokens', OLD))
    node = cluster.leader()
    for path in GUARDED:
        for token in (None, '', NEW, OLD[:-1], OLD + 'x', OLD * 100):
            answer = get(node.http, path, token)
            equal('%s with %r' % (path, token), (
                answer.status, answer.getheader('WWW-Authenticate')),
                (401, 'Bearer'))
    for path in ('/metrics', '/status', '/overview', '/v1/sessions/acme'):
        equal(path, get(node.http, path, OLD).status, 200)
    for path in ('/healthz', '/readyz', '/readyz?now=1'):
        until(path, lambda path=path: get(node.http, path).status == 200)

    # A token counts for its own request, not for the connection.
    connection = http.client.HTTPConnection(node.http, timeout=PATIENCE)
    for headers, status in (({'authorization': 'bearer  ' + OLD}, 200),
                            ({}, 401)):
        connection.request('GET', '/status', headers=headers)
        answer = connection.getresponse()
        answer.read()
        equal('on one connection', answer.status, status)

    node.kill()
    node.start(http_open_metrics=1)
    cluster.leader()
    equal('open metrics', [get(node.http, path).status for path in (
        '/metrics', '/metrics?a=1', '/status')], [200, 200, 401])


def only_its_own_names_are_served(lab):
    def statuses(host):
        return {get(node.http, path, Host=host, Accept='text/html').status
                for path in ('/', '/healthz', '/v1/sessions/acme')}
    cluster = lab.cluster(size=1)
    node = cluster.leader()
    equal('without the setting', statuses('site.example'), {200})

    node.kill()
    node.start(http_hosts='localhost, Node.example:7301,')
    cluster.leader()
    for host in (node.http, '[::1]:80', 'localhost', 'LocalHost:1',
                 'node.example'):
        equal(host, statuses(host), {200})
    for host in ('site.example', 'localhost.example', 'local', 'example',
                 '127.0.0.1.example:80', 'localhost, Node.example'):
        equal(host, statuses(host), {403})


def roles_have_no_way_round(lab):
    cluster = lab.cluster(size=1)
    node = cluster.leader()
    Tenants(lab, cluster)
    ok(Client(node, token_of('root')).open('acme/alice/laptop'))
    named = ('/v1/leader/acme/alice?consistency=stale',
             '/v1/sessions/acme?consistency=stale', '/status', '/overview')
    for path in named + ('/v1/state/acme/alice', '/v1/usage/acme',
                         '/v1/why/acme/alice',
                         '/metrics'):
        answer = get(node.http, path, OLD)
        equal(path, answer.status, 403 if '/v1/' in path else 200)
        assert 'alice' not in answer.text and 'laptop' not in answer.text, path

    node.kill()
    node.start(http_token_file=put(lab, 'tokens', OLD))
    cluster.leader()
    for path in named:
        until(path, lambda path=path: 'laptop' in get(node.http, path, OLD).text)
    assert 'alice' in get(node.http, '/v1/usage/acme', OLD).text
    equal("an identity's token",
          get(node.http, '/v1/usage/acme', token_of('root')).status, 401)


def rotate(lab, address, process):
    def statuses():
        return [get(address, '/metrics', one).status for one in (OLD, NEW)]
    equal('before', statuses(), [200, 401])
    put(lab, 'tokens', '# two for a while\r\n%s\r\n\r\n  %s\r\n' % (OLD, NEW))
    until('both tokens', lambda: statuses() == [200, 200])
    put(lab, 'tokens', NEW + '\nshort\n')
    until('a complaint', lambda: 'tokens:2: expected a token' in process.said())
    equal('after a wrong file', statuses(), [200, 200])
    put(lab, 'tokens', NEW)
    process.signal(signal.SIGHUP)
    until('only the new token', lambda: statuses() == [401, 200])
    assert OLD not in process.said() and NEW not in process.said()


def tokens_rotate(lab):
    node = lab.cluster(size=1, http_token_file=put(lab, 'tokens', OLD)).leader()
    rotate(lab, node.http, node.process)


def a_relay_guards_its_metrics(lab):
    cluster = lab.cluster(size=1)
    tokens = put(lab, 'tokens', OLD)
    relay = Gateway(lab, cluster, http_token_file=tokens).start()
    equal('without a token', get(relay.address, '/metrics').status, 401)
    for path in ('/healthz', '/readyz', '/'):
        until(path, lambda path=path: get(relay.address, path).status == 200)
    rotate(lab, relay.address, relay.process)

    other = Gateway(lab, cluster, 'other', http_token_file=tokens,
                    http_open_metrics=1,
                    cluster_map='secret=' + lab.cluster(
                        size=1, start=False).endpoints()).start()
    equal('open metrics', get(other.address, '/metrics').status, 200)
    assert 'secret' in get(other.address, '/readyz', NEW).text
    assert 'secret' not in get(other.address, '/readyz').text


def wrong_files_stop_the_start(lab):
    node = lab.cluster(size=1, start=False).nodes[1]
    for setting, text, words in (
            ('http_token_file', '# none\n', 'expected a token'),
            ('http_token_file', 'Bearer ' + OLD, ':1: expected a token of 16'),
            ('http_token_file', (OLD + '\n') * 17, 'at most 16 tokens'),
            ('http_tls_cert_key', OLD, 'http-tls-cert-key: ')):
        node.start(**{setting: put(lab, 'wrong', text)})
        equal('exit code', node.process.ended(), 2)
        assert words in node.said().splitlines()[-1], node.said()
    assert not os.path.exists(node.data)


def tls_is_renewed(lab):
    def text_of(path):
        with open(path, encoding='utf-8') as file:
            return file.read()
    ours = Authority(lab.folder, 'ours')
    tls = ssl.create_default_context(cafile=ours.certificate)
    node = lab.cluster(
        size=1, http_token_file=put(lab, 'tokens', OLD),
        http_tls_cert_key=put(lab, 'pem', text_of(ours.issue('one')))).leader()
    host, port = node.http.split(':')

    def connect():
        return tls.wrap_socket(socket.create_connection((host, port), PATIENCE),
                               server_hostname=host)

    def name():
        with connect() as stream:
            return stream.getpeercert()['subject'][0][0][1]
    equal('the certificate', name(), 'one')
    equal('statuses', [get(node.http, path, token, tls).status for path, token
                       in (('/healthz', None), ('/status', None),
                           ('/metrics', OLD), ('/page/panels.js', None))],
          [200, 401, 200, 200])

    with connect() as stream:
        stream.sendall(b'GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n'
                       b'GET /healthz HTTP/1.0\r\n\r\n')
        equal('pipelined', stream.makefile('rb').read().count(b'ok\n'), 2)

    put(lab, 'pem', 'no certificate')
    until('a complaint',
          lambda: 'not_reloaded what=http_certificate' in node.said())
    equal('after a wrong file', name(), 'one')
    put(lab, 'pem', text_of(ours.issue('two')))
    until('the new certificate', lambda: name() == 'two')


if __name__ == '__main__':
    run([the_root_serves_people_and_programs, only_probes_are_open,
         only_its_own_names_are_served, roles_have_no_way_round, tokens_rotate,
         a_relay_guards_its_metrics, wrong_files_stop_the_start,
         tls_is_renewed])
