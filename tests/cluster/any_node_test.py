"""Each node gives the same linearizable answers by HTTP."""
import json
import signal

import members
from http_guard_test import OLD, get, put
from lab import Relay, equal, run, until
from tenants import Tenants, ok

GROUP = {'namespace': 'acme', 'group': 'alice'}


def ask(node, path):
    answer = get(node.http, path, OLD)
    return answer.status, json.loads(answer.text)


def answer_of(node, path):
    status, answer = ask(node, path)
    equal('%s at node %d: %s' % (path, node.id, answer), status, 200)
    equal('age', answer['age_ms'], 0)
    return answer


def tabs_in_parts(nodes):
    """Asks the nodes in turn for the parts of a list."""
    tabs, cursor = [], '0'
    for turn in range(100):
        part = answer_of(nodes[turn % len(nodes)],
                         '/v1/sessions/acme?limit=1&cursor=' + cursor)
        tabs += [one['tab'] for one in part['sessions']]
        cursor = part['next']
        if cursor == '0':
            break
    return sorted(tabs)


def each_sees_the_last_write(lab):
    cluster = lab.cluster()
    learner = members.newcomer(lab, cluster, 4).start()
    members.add(lab, cluster, learner, [cluster.nodes[1], cluster.nodes[2]])
    cluster.level()
    relay = Relay(cluster)
    for turn, node in enumerate(5 * list(cluster)):
        session = relay.open('acme/alice/d%d' % turn, 't%d' % turn).id
        equal('the holder', answer_of(
            node, '/v1/leader/acme/alice/d%d' % turn)['session'], str(session))
        ok(relay.command('put_key', {
            'group': GROUP, 'key': 'k', 'value': b'%d' % turn}))
        equal('the value', answer_of(
            node, '/v1/state/acme/alice/k')['keys'][0]['value'], str(turn))
        equal('the sessions', len(answer_of(
            node, '/v1/sessions/acme')['sessions']), turn + 1)
        equal('no holder', ask(node, '/v1/leader/acme/bob')[0], 404)


def parts_of_a_list_fit_together(lab):
    """A node that has loaded its groups from disk has them in other slots."""
    cluster = lab.cluster(checkpoint_entries=16, log_keep_entries=16)
    relay = Relay(cluster)
    sessions = [relay.open('acme/u%d/d' % i, 't%02d' % i).id
                for i in range(20)]
    for session in sessions[:10]:
        ok(relay.command('close_session', {'session': session}))
    mark = cluster.leader().status().self.commit
    for i in range(20, 40):
        relay.open('acme/u%d/d' % i, 't%02d' % i)
    restarted = cluster.followers()[0]
    until('a checkpoint', lambda: restarted.status().self.checkpoint > mark)
    restarted.signal(signal.SIGTERM)
    restarted.process.ended()
    restarted.start()
    cluster.level()
    equal('tabs', tabs_in_parts(list(cluster)),
          ['t%02d' % i for i in range(10, 40)])


def without_a_majority(lab):
    cluster = lab.cluster()
    Relay(cluster).open('acme/alice/laptop', 'tab')
    last, other = cluster.followers()
    cluster.leader().kill()
    # The request waits for the election.
    answer_of(last, '/v1/leader/acme/alice')
    other.kill()
    for path in ('leader/acme/alice', 'sessions/acme', 'state/acme/alice'):
        status, answer = ask(last, '/v1/' + path)
        equal(path, (status, answer['error']), (503, 'NO_QUORUM'))


def with_access_control(lab):
    cluster = lab.cluster(http_token_file=put(lab, 'tokens', OLD))
    tenants = Tenants(lab, cluster)
    ok(tenants.admin.open('acme/alice/laptop'))
    for node in cluster:
        equal('the holder', answer_of(node, '/v1/leader/acme/alice')['device'],
              'laptop')
    equal('tabs', tabs_in_parts(cluster.followers()), ['tab'])


if __name__ == '__main__':
    run([each_sees_the_last_write, parts_of_a_list_fit_together,
         without_a_majority, with_access_control])
