"""The webhook's reports of leaders and presence (webhook-events)."""
import signal
import subprocess

from gateway import Gateway
from lab import Relay, equal, path_of, run, until
from reports import Reports
from sse import Stream, table_of
from tenants import VERBS, Tenants, ok


def reporter(relays):
    return until('a reporter', lambda: next(
        (one for one in relays if one.metric('webhook_reporting')), None))


def relays_take_turns(lab):
    cluster, receiver = lab.cluster(size=1), Reports(lab)
    client = Relay(cluster, ttl_ms=600000)
    client.open('acme/alice/laptop', 'tab')
    relays = [Gateway(lab, cluster, namespace='acme', **receiver.settings)
              .start() for _ in range(3)]
    receiver.wait_for('alice')
    stream = Stream(Gateway(lab, cluster).start().address)
    stream.until('synced')
    equal('picture', table_of(receiver.events()), table_of(stream.events))
    start = len(receiver.changes())

    leaving = reporter(relays)
    client.open('acme/bob/laptop', 'tab')
    receiver.wait_for('bob')
    leaving.process.signal(signal.SIGTERM)
    client.open('acme/carol/laptop', 'tab')
    equal('exit code', leaving.process.ended(), 0)
    relays.remove(leaving)
    receiver.wait_for('carol')
    expected = stream.until('leader', user='carol', scope='group')
    equal('each once', receiver.changes()[start:], expected)

    receiver.status = 500
    client.open('acme/dave/laptop', 'tab')
    until('a failed call', lambda: receiver.attempts)
    reporter(relays).process.kill()
    receiver.status = 204
    client.open('acme/erin/laptop', 'tab')
    receiver.wait_for('erin')
    expected += stream.until('leader', user='erin', scope='group')
    told = receiver.changes()[start:]
    equal('none is lost', [one for at, one in enumerate(told)
                           if one not in told[:at]], expected)


def retries_with_access_control(lab):
    cluster, receiver = lab.cluster(size=1), Reports(lab)
    tenants = Tenants(lab, cluster)
    tenants.add('relay', {'acme': VERBS[:5], 'shop': VERBS[:5],
                          'baton-relays': ['read', 'register'],
                          'baton-claims': ['read', 'register', 'policy']})
    relay = Gateway(lab, cluster, webhook_namespaces='acme,shop,closed',
                    cluster_token_file=tenants.file('relay'),
                    **receiver.settings).start()
    until('both pictures',
          lambda: receiver.events() and receiver.events('shop'))
    until('the refusal', lambda: relay.said('webhook_events_wait'))
    receiver.status = 500
    ok(tenants.admin.open('acme/needle/laptop'))
    until('a failed call', lambda: b'needle' in b''.join(receiver.attempts))
    watcher = Stream(relay.address)
    watcher.until('synced')
    ok(tenants.admin.command('forget', {'group': path_of('acme/needle')}))
    watcher.until('forgotten')
    ok(tenants.admin.open('acme/alice/laptop'))
    until('a call without the name',
          lambda: b'needle' not in receiver.attempts[-1])
    receiver.status = 204
    receiver.wait_for('alice')
    assert 'needle' not in str(receiver.calls), receiver.calls
    equal('dropped', relay.metric('webhook_dropped_total'), 0)

    hook = ['--webhook-url', receiver.settings['webhook_url'],
            '--webhook-secret-file', receiver.settings['webhook_secret_file']]
    for flags, words in (
            (['--webhook-events', 'leader'], 'needs webhook-url'),
            (hook + ['--webhook-events', 'leaders'], 'expected leader,'),
            (hook + ['--webhook-events', 'leader'], 'needs webhook-namespaces'),
            (hook + ['--webhook-namespaces', 'acme'], 'needs webhook-events'),
            (hook + ['--webhook-events', 'state', '--webhook-namespaces', 'a*'],
             'without *')):
        made = subprocess.run(
            [relay.program, '--secret-file', relay.settings['secret-file'],
             *flags],
            capture_output=True, text=True, timeout=30, check=False)
        assert made.returncode == 2 and words in made.stderr, made


if __name__ == '__main__':
    run([relays_take_turns, retries_with_access_control])
