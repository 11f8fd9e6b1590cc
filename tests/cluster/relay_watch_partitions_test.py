"""Partitions in /v1/watch and in the webhook's reports."""
import os

from gateway import Gateway
from lab import Relay, equal, run, until
from reports import Reports
from sse import Stream, table_of

N = 8


def join(client, user, tab, partitions=N, **more):
    return client.open('acme/' + user, tab, partitions=partitions, weight=1,
                       **more).id


def holders(events, user):
    """Returns (tab, session, epoch) by partition."""
    rows = [row for row in table_of(events).values()
            if row['type'] == 'leader' and row['user'] == user]
    for row in rows:
        equal('scope', (row['scope'], row['device']),
              ('device', 'partition-%d' % row['partition']))
    return {row['partition']: (row['tab'], row['session'], row['epoch'])
            for row in rows}


def leaders(relay, user):
    """Returns the same from /v1/leader."""
    answers = (relay.ok('/v1/leader', user=user, device='partition-%d' % number)
               for number in range(N))
    return {number: (one['holder']['tab'], one['holder']['session'],
                     one['epoch'])
            for number, one in enumerate(answers) if one['holder']}


def read(relay, *arguments, **options):
    stream = Stream(relay.address, *arguments, **options)
    stream.until('synced')
    stream.close()
    return stream


def catch_up(relay, stream):
    key = os.urandom(8).hex()
    relay.ok('/v1/state', op='set', user='marks', key=key, value=1)
    return stream.until('state', key=key)


def resume_from_each_id(relay, live):
    """`live` began with an empty picture."""
    for cut in range(2, len(live.events)):
        rest, n = read(relay, after=live.ids[cut - 1]), len(live.events) - cut
        equal('after ' + live.ids[cut - 1], (rest.events[:n], rest.ids[:n]),
              (live.events[cut:], live.ids[cut:]))


def agrees_with_the_leaders(lab):
    cluster, receiver = lab.cluster(size=1), Reports(lab)
    lab.baton(cluster, 'policy', 'set', 'acme', '-',
              stdin='{"holder_grace_ms": 1000, "yield_ms": 200}')
    receiver.settings['webhook_events'] = 'leader'
    one = Gateway(lab, cluster, namespace='acme', backend_requests_per_second=0,
                  **receiver.settings).start()
    two = Gateway(lab, cluster, backend_requests_per_second=0).start()
    live, twin = Stream(one.address), Stream(two.address)
    for stream in (live, twin):
        stream.until('synced')

    def check(tabs):
        until('the holders ' + tabs, lambda: tabs == ''.join(
            sorted(tab for tab, _, _ in leaders(one, 'mail').values())))
        expected = leaders(one, 'mail')
        for stream in (live, twin):
            catch_up(one, stream)
            equal('live', holders(stream.events, 'mail'), expected)
        equal('picture', holders(read(two).events, 'mail'), expected)
        until('the reports',
              lambda: holders(receiver.events(), 'mail') == expected)

    # No worker yields or confirms a stop, so the grants to b and c still wait.
    client, doomed = Relay(cluster), Relay(cluster)
    a = join(client, 'mail', 'a')
    check('aaaaaaaa')
    join(doomed, 'mail', 'b')
    check('aaaabbbb')
    doomed.command('close_lease', {'detach': True})
    check('aaaaaaaa')
    c = join(client, 'mail', 'c')
    check('aaaacccc')
    held, start = leaders(one, 'mail'), len(live.events)
    client.command('close_session', {'session': a})
    check('cccccccc')
    vacated = [number for number in held if held[number][0] == 'a']
    equal('vacancies', [event['partition'] for event in live.events[start:]
                        if event.get('epoch') == 0], vacated)
    history = lab.baton(cluster, 'events', 'acme/mail', '--from', 1)
    equal('baton events',
          [event['vacated'] for event in history if 'vacated' in event],
          [vacated])
    client.command('close_session', {'session': c, 'detach': True})
    check('')
    d = join(client, 'mail', 'd')
    check('dddddddd')
    client.command('close_session', {'session': d, 'detach': True})
    swept = Relay(cluster)
    heir = join(swept, 'mail', 'd', replace=True)
    live.until('leader', partition=N - 1, session=heir)
    check('dddddddd')

    # One entry ends the last workers of two groups.
    join(swept, 'jobs', 'x', 20)
    live.until('leader', user='jobs', partition=19)
    join(swept, 'mail', 'y')
    check('ddddyyyy')
    swept.command('close_lease', {})
    check('')
    equal('jobs', holders(live.events, 'jobs'), {})
    catch_up(one, twin)
    shared = len(live.events)
    equal('the other relay', (twin.events[2:shared], twin.ids[2:shared]),
          (live.events[2:], live.ids[2:]))
    resume_from_each_id(two, live)

    # A silent worker, and then an erasure.
    one.ok('/v1/sessions', op='open', user='news', tab='e', partitions=N,
           ttl_ms=1000)
    live.until('leader', user='news', partition=N - 1, tab='e')
    live.until('leader', user='news', partition=N - 1, epoch=0)
    equal('silent', (holders(live.events, 'news'), leaders(one, 'news')),
          ({}, {}))
    join(client, 'news', 'f')
    live.until('leader', user='news', partition=N - 1, tab='f')
    before = live.last_id
    lab.baton(cluster, 'forget', 'acme/news')
    live.until('forgotten')
    equal('forgotten', holders(live.events, 'news'), {})
    again = read(two, after=before).events
    equal('resumed', again[0], {'type': 'reset', 'reason': 'forgotten'})
    assert 'news' not in str(again), again


def one_revision_beyond_the_backlog(lab):
    """Its vacancies have more than 16 MiB, because the names are long."""
    cluster = lab.cluster(size=1)
    relay, client = Gateway(lab, cluster).start(), Relay(cluster)
    users = ['"' * 120 + str(number) for number in range(8)]
    for user in users:
        join(client, user, 'a', 4096)
    until('all grants', lambda: all(
        relay.ok('/v1/leader', user=user, device='partition-4095')['holder']
        for user in users), 60)
    stream = Stream(relay.address, '?types=leader,state')
    equal('picture', len(stream.until('synced')), 8 * 4096 + 2)
    client.command('close_lease', {})
    until('the vacancies wait',
          lambda: relay.metric('watch_backlog_bytes') > 16 << 20)
    vacancies = catch_up(relay, stream)[:-1]
    cut = stream.ids[-5002]
    equal('vacancies', len(vacancies), 8 * 4096)
    equal('table', table_of(stream.events), {})
    equal('overruns', relay.metric('watch_overruns_total'), 0)
    join(Relay(cluster), users[-1], 'b', 4096)
    stream.until('leader', tab='b')
    equal('the last ones',
          read(relay, '?types=leader', after=cut).events[:5000],
          vacancies[-5000:])
    stream.close()
    until('all is freed', lambda: relay.metric('watch_backlog_bytes') == 0)


if __name__ == '__main__':
    run([agrees_with_the_leaders, one_revision_beyond_the_backlog])
