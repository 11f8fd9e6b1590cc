"""`baton` takes its endpoints and credentials from a named context."""
import json
import os

from home_folder import baton, says, write
from lab import Lab, equal, free_port, run


def shown(lab: Lab, *words: str, **env: str) -> dict[str, str]:
    lines = baton(lab, '--json', 'context', 'show', *words, **env).splitlines()
    return {one['setting']: one['value'] for one in map(json.loads, lines)}


def a_context_reaches_its_cluster(lab):
    cluster = lab.cluster(1)
    endpoints = ('--endpoints', cluster.endpoints())
    baton(lab, *endpoints, 'auth', 'add', 'ann', '--role', 'admin', '--out',
          'ann #1.token')
    says(baton(lab, 'context', 'add', 'shop', *endpoints, '--token-file',
               'ann #1.token'), 'chosen')
    baton(lab, 'auth', 'enable')
    says(baton(lab, 'auth', 'whoami'), 'ann')
    baton(lab, 'clusters')
    says(baton(lab, '--token-file', '', 'sessions', code=4), 'has no token')
    says(baton(lab, '--context', 'none', *endpoints, 'sessions', code=4),
         'has no token')


def flags_beat_variables_beat_the_file(lab):
    first, second, third = ('127.0.0.1:%d' % free_port() for _ in range(3))
    token = write(lab, 'admin/token', 'x')
    write(lab, 'admin/baton.conf',
          'endpoints = %s\ntoken-file = $HERE/token\n' % first)
    baton(lab, 'context', 'add', 'one', 'admin')
    baton(lab, 'context', 'add', 'two', '--endpoints', second)
    equal('stored', shown(lab), {
        'endpoints': first, 'cluster-map': '', 'tls-ca': '', 'tls-cert-key': '',
        'tls-cert': '', 'tls-key': '',
        'token-file': os.path.realpath(token)})
    for words, env, expected in (
            ((), {'BATON_ENDPOINTS': ''}, first),
            ((), {'BATON_ENDPOINTS': second}, second),
            (('--endpoints', third), {'BATON_ENDPOINTS': second}, third),
            ((), {'BATON_CONTEXT': 'two'}, second),
            (('--context', 'one'), {'BATON_CONTEXT': 'two'}, first),
            (('--context', './admin'), {'BATON_CONTEXT': 'two'}, first),
            (('--context', 'one'), {'BATON_ENDPOINTS': second}, first),
            (('--context', 'one', '--endpoints', third), {}, third),
            (('--context', 'none'), {'BATON_ENDPOINTS': second}, second),
            (('--context', 'none'), {}, '')):
        equal('with %r and %r' % (words, env),
              shown(lab, *words, **env)['endpoints'], expected)
    equal("another cluster's token",
          shown(lab, '--context', 'two', BATON_TOKEN_FILE=token)['token-file'],
          '')
    baton(lab, 'context', 'use', 'two')
    equal('list', [json.loads(line) for line in baton(
        lab, '--json', 'context', 'list').splitlines()], [
        {'name': 'one', 'chosen': False, 'endpoints': first},
        {'name': 'two', 'chosen': True, 'endpoints': second}])
    baton(lab, 'context', 'remove', 'two')
    equal('after its removal', shown(lab)['endpoints'], '')


def mistakes_are_named(lab):
    endpoints = ('--endpoints', '127.0.0.1:%d' % free_port())
    says(baton(lab, 'context', 'list'), 'there is no context')
    for words, part in (
            (('add', '../x', *endpoints), "a context's name"),
            (('add', 'none', *endpoints), "a context's name"),
            (('add', 'x'), '--endpoints is missing'),
            (('add', 'x', '--endpoints', 'a'), '--endpoints'),
            (('add', 'x', 'nowhere'), 'nowhere'),
            (('add', 'x', *endpoints, '--token-file', 'gone'),
             'token-file: gone'),
            (('use',), 'NAME is missing'),
            (('choose', 'x'), 'expected list')):
        says(baton(lab, 'context', *words, code=1), part)
    says(baton(lab, 'context', 'use', 'x', code=4), 'no context "x"')
    says(baton(lab, '--context', 'x', 'status', code=1), 'no context "x"')
    baton(lab, 'context', 'add', 'x', *endpoints)
    says(baton(lab, 'health', code=3), endpoints[1], 'baton context show')
    says(baton(lab, 'context', 'add', 'x', *endpoints, code=4),
         'exists already', 'baton context remove')
    write(lab, '.config/baton/contexts/x.conf', '# mine\nendpoint = a:1\n')
    says(baton(lab, 'status', code=1), 'x.conf:2', 'did you mean endpoints')
    says(baton(lab, 'context', 'list'), 'x.conf:2')
    baton(lab, 'context', 'remove', 'x')


if __name__ == '__main__':
    run([a_context_reaches_its_cluster, flags_beat_variables_beat_the_file,
         mistakes_are_named])
