"""/v1/openapi.json describes what a relay accepts and answers, and nothing
else. relay_ask_test.py checks the answers of its own routes."""
import glob
import os
import re

import ws
from gateway import SECRET
from lab import equal, run, until
from openapi import DescribedGateway
from sse import Stream

RELAY = os.path.join(os.path.dirname(os.path.abspath(__file__)), '../../relay')
OF_GROUP = {'$ref': '#/components/schemas/OfGroup'}
WRONG = [[]]  # as a name or a handle, so that no probe is carried out


def in_sources(files, pattern):
    """A relay can't list what it accepts, so its sources give the words to
    try."""
    found = set()
    for path in glob.glob(os.path.join(RELAY, files), recursive=True):
        with open(path, encoding='utf-8') as file:
            found.update(re.findall(pattern, file.read()))
    assert found, (files, pattern)
    return found


def token(words):
    return ws.token(SECRET, 'server', baton_scope=' '.join(words))


def check_fields(refusal, schema, words):
    fields = schema['properties']
    needed = schema.get('required', [])
    rules = schema.get('allOf', [])
    either = [rule['anyOf'][0]['required'][0] for rule in rules
              if 'anyOf' in rule]
    group = ['user'] if OF_GROUP in rules else []
    least = dict.fromkeys(needed + either + group, WRONG)
    if list(least) == ['op']:  # that alone would be carried out
        least = dict.fromkeys(fields, WRONG)
    if 'op' in fields:
        least['op'] = fields['op']['const']
    taken = {word for word in words | set(fields)
             if not re.search('takes no %s$|is unknown$' % word,
                              refusal({word: WRONG, **least}))}
    equal('fields beside %s' % least, taken, set(fields))
    assert ' needs ' not in refusal(least), least
    if group:
        assert refusal({**least, 'user': None}).endswith(' needs user or room')
    for word in set(needed) - {'op'}:
        said = refusal({**least, word: None})
        assert said.endswith(' needs ' + word), (least, said)


def check_route(relay, path, words):
    described = relay.description
    route = described.paths[path]['post']
    (needs,) = route.get('security', described.whole['security'])
    for word in needs['token']:
        less = token({'read', *needs['token']} - {word})
        equal('%s without %s' % (path, word),
              relay.post(path, {}, less)[0], 403)

    def refusal(body):
        status, answer = relay.post(path, body, token(needs['token']))
        equal((path, body), status, 400)
        return answer['message']

    body = described.json_of(route['requestBody'])
    schemas = [described.resolve(one) for one in body.get('oneOf', [body])]
    ops = re.fullmatch('op: expected (.*)', refusal({'op': '?'}))
    equal('operations of ' + path,
          set(re.split(', | or ', ops[1])) if ops else set(),
          {one['properties']['op']['const'] for one in schemas
           if 'op' in one['properties']})
    for schema in schemas:
        check_fields(refusal, schema, words)


def what_it_accepts(lab):
    relay = DescribedGateway(lab, lab.cluster(size=1),
                             backend_requests_per_second=0).start()
    paths = relay.description.paths
    equal('type', relay.get('/v1/openapi.json')[1]['content-type'],
          'application/json')
    # The build generates the routes for POST; the sources name the others.
    equal('routes', set(paths), in_sources('**/*.[ch]', r'"(/v1/[\w.]+)"')
          | {path for path in paths if 'post' in paths[path]})
    schemas = relay.description.whole['components']['schemas'].values()
    words = {word for one in schemas if 'additionalProperties' in one
             for word in one['properties']}
    for path, methods in paths.items():
        served = {method for method in ('get', 'post', 'put', 'delete')
                  if relay.get(path, method.upper())[0] not in (404, 405)}
        equal('methods of ' + path, served, set(methods))
        if 'post' in methods:
            check_route(relay, path, words)
    parameters = paths['/v1/watch']['get']['parameters']
    equal('query', {one['name'] for one in parameters if one['in'] == 'query'},
          in_sources('api/watch/change_query.c',
                     r'http_is_word\(name, "(\w+)"'))


def what_it_answers(lab):
    relay = DescribedGateway(lab, lab.cluster(size=1)).start()
    described = relay.description
    watch = described.paths['/v1/watch']['get']
    (types,) = [one for one in watch['parameters'] if one['name'] == 'types']
    stream = Stream(relay.address,
                    '?types=' + ','.join(types['schema']['items']['enum']))
    stream.until('synced')

    def state(op, **fields):
        return relay.post('/v1/state', {'op': op, 'user': 'alice', **fields})[0]

    def sessions(op, **fields):
        return relay.ok('/v1/sessions', op=op, **fields)

    first = sessions('open', user='alice', device='a', device_baton=True,
                     id='first', ttl_ms=60000, capabilities={'kind': 'server'},
                     features=['print'])
    plain = sessions('open', user='alice', device='b', ttl_ms=60000)
    relay.ok('/v1/send', user='alice', data=1, writer='w', sequence=2)
    equal('state', [
        state('get', key='k'),
        state('set', key='k', value_base64='/w==', ttl_ms=60000),
        state('set', key='k', value=1, epoch=first['epoch'], leader_only=True),
        state('get', key='k'), state('list'),
        state('delete', key='k', epoch=first['epoch']),
        state('versions', key='k'),
        state('set', key='l', value=1, if_revision=1),
        state('set', key='l', value=1, writer='w', sequence=1)],
        [200] * 7 + [409] * 2)
    sessions('update', session=first['session'], priority=0)
    sessions('yield', session=first['session'], epoch=1)
    sessions('close', session=first['session'], state={'row': 7})
    rows = sessions('renew', wait_ms=1, sessions=[
        {'session': first['session'], 'seen': first['seen']},
        plain['session']])['sessions']
    equal('both kinds of rows', ['error' in row for row in rows], [True, False])
    sessions('open', user='bob', slots=2, id='slots')
    worker = sessions('open', user='jobs', partitions=2, weight=3)['session']
    until('it has partitions',
          lambda: sessions('renew', session=worker, partition=1)['partitions'])
    sessions('close', session=worker, detach=True)
    relay.ok('/v1/verify', user='alice', epoch=first['epoch'])
    stream.until('false_claim')
    relay.post('/v1/forget', {'user': 'alice'},
               token(['baton:backend', 'baton:forget']))
    stream.until('forgotten')
    relay.ok('/v1/revoke', user='server')
    stream.until('end')
    event = watch['responses']['200']['content']['text/event-stream']['x-data']
    for one in stream.events:
        described.check(one, event, 'event')
    equal('types', {one['type'] for one in stream.events},
          set(described.resolve(event)['discriminator']['mapping']))


if __name__ == '__main__':
    run([what_it_accepts, what_it_answers])
