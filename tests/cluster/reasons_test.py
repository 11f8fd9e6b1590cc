"""A page's signal and /v1/watch have the same word for the end of a term."""
import json
import os
import signal

import ws
from gateway import SECRET
from lab import Lab, equal, run, until
from room_members import ANY, start
from sse import Event, Stream

PAGES = os.path.join(os.path.dirname(__file__), 'reasons_pages.mjs')
WORDS = ('closed', 'resigned', 'idle', 'handoff', 'demoted', 'outranked',
         'token_revoked')


def find(stream: Stream, kind: str, **fields: str) -> Event:
    wanted = dict(fields, type=kind).items()
    earlier = [one for one in stream.events if wanted <= one.items()]
    return (earlier or stream.until(kind, **fields))[-1]


def pages_and_backends_learn_why(lab: Lab) -> None:
    cluster, relay = start(lab)
    lab.baton(cluster, 'policy', 'set', 'acme', '-',
              stdin=json.dumps({'min_tenure_ms': 100}))
    stream = Stream(relay.address, '?types=leader,presence,role')
    stream.until('synced')
    tokens = {user: ws.token(SECRET, user, baton_rooms=ANY)
              for user in (*WORDS, 'ann', 'bob', 'cat', 'dan', 'eve')}
    tokens['backend'] = ws.token(
        SECRET, baton_scope='baton:backend baton:handoff baton:demote '
        'baton:forget')
    pages = lab.spawn('pages', [
        'node', PAGES, relay.address, json.dumps(tokens),
        str(cluster.leader().process.pid)], os.path.join(lab.folder, 'pages'))
    until('the terms end',
          lambda: 'ended\n' in pages.said() or not pages.running(), 60)
    assert pages.running(), pages.said()

    for word in WORDS:
        find(stream, 'leader', user=word, scope='group', end_reason=word)
    for word in ('closed', 'token_revoked'):
        find(stream, 'presence', user=word, status='offline', end_reason=word)
    find(stream, 'leader', end_reason='outranked', win_reason='score')
    find(stream, 'role', end_reason='handoff', win_reason='handoff')
    find(stream, 'leader', room='hall', end_reason='removed')
    find(stream, 'role', user='cat', end_reason='frozen')
    find(stream, 'role', room='attic', end_reason='frozen')
    for level in ('group', 'role'):
        until('the failure of a ' + level, lambda level=level: any(
            (term['level'], term.get('end_reason')) == (level, 'failed')
            for term in lab.baton(cluster, 'why', 'acme/eve')['terms']))
    terms = lab.baton(cluster, 'why', 'acme/eve')['terms']
    assert 'resigned' not in [term.get('end_reason') for term in terms], terms
    told = lab.plain(cluster, 'why', 'acme/eve')[0]
    assert 'its work for the role alone keeps failing' in told, told
    pages.signal(signal.SIGUSR2)
    code = pages.ended()
    equal(pages.said(), code, 0)


if __name__ == '__main__':
    run([pages_and_backends_learn_why])
