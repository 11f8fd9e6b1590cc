"""A node's page and `baton top` show the cluster, also when it's broken."""
import fcntl
import json
import os
import re
import struct
import termios

from chromium import Page
from lab import Relay, equal, path_of, run, until
from quota_test import fill_two_pages, put_all
from tenants import Client, Tenants, ok
from terminal import CTRL_C, CTRL_Z, PROMPT, Terminal

TOKEN = 'a-token-for-the-page'
MARKUP = '<img src=x onerror=alert(1)>'
ENTERS, LEAVES = '\x1b[?1049h', '\x1b[?1049l'


def overview(node):
    status, _, text = node.get('/overview?samples=5')
    equal('status', status, 200)
    return json.loads(text)['status']['overview']


def with_unit(size):
    assert size < 100 * 1024
    return '%d B' % size if size < 1024 else \
        '%g KiB' % (int(size / 102.4 + 0.5) / 10)


def claim_falsely(cluster, scope, tab):
    """Opens a session that leads, and claims an epoch that it never had."""
    relay = Relay(cluster, ttl_ms=600000, label='west')
    session = relay.open(scope, tab).id
    relay.ask(claim={'scope': path_of(scope), 'session': session,
                     'epoch': 987654, 'lease': relay.lease})


def a_follower_knows_what_the_leader_does(lab):
    cluster = lab.cluster(election_ms=1000)

    def members():
        """As a follower has them from the leader, or none."""
        follower = cluster.followers()[0]
        found = overview(follower)
        return found['members'] if found['seen_by'] != follower.id else []
    until('the lag of all members', lambda: [
        (one['measured'], one['lag']) for one in members()] == [(True, 0)] * 3)

    lost = cluster.followers()[1]
    lost.kill()
    until('the lost node', lambda: [
        one['node'] for one in members()
        if not one['connected'] and one['silent_ms'] > 0] == [lost.id])


def forgotten_names_go(lab):
    cluster = lab.cluster(size=1)
    node = cluster.leader()
    claim_falsely(cluster, 'acme/alice/laptop', 'tab')
    claim_falsely(cluster, 'acme/bob/phone', 'tab')
    until('both claims', lambda: len(overview(node)['claims']) == 2)
    refused, holder = overview(node)['claims'][0]['claims']
    equal('evidence', (refused['epoch'], refused['relay'], holder['relay']),
          ('987654', 'west', 'west'))
    lab.baton(cluster, 'forget', 'acme/alice')
    for _ in range(2):
        text = node.get('/overview')[2]
        assert 'bob' in text and not re.search('alice|laptop', text), text
        until('the pass', lambda: 'history_erased' in node.said())


def a_restart_makes_no_spike(lab):
    cluster = lab.cluster(size=1)
    node = cluster.leader()
    claim_falsely(cluster, 'acme/alice/laptop', 'tab')
    node.kill()
    cluster.start()
    until('the replay', lambda: node.metrics()['baton_grants_total'] > 0)
    before = overview(node)['samples']
    until('a sample', lambda: len(overview(node)['samples']) > len(before))
    equal('grants', sum(one['grants'] for one in overview(node)['samples']), 0)


def the_page(lab):
    tokens = os.path.join(lab.folder, 'tokens')
    with open(tokens, 'w', encoding='utf-8') as file:
        file.write(TOKEN + '\n')
    page = Page(lab)
    cluster = lab.cluster(http_token_file=tokens, election_ms=1000)
    claim_falsely(cluster, 'acme/alice/laptop', MARKUP)
    ours, other = cluster.followers()
    page.open('http://%s/' % ours.http)
    page.wait('[data-state=locked] #sign-in', 'needs a token')
    page.enter('#token', 'not-the-right-token')
    page.wait('#sign-in', 'refused this token')
    page.enter('#token', TOKEN)
    page.wait('#verdict', 'Voters up: 3 of 3')
    page.wait('#members', 'leader')
    page.wait('#claims', '987654')
    lab.baton(cluster, 'quota', 'set', 'acme', 'watches=4321')
    page.wait('#namespaces', '0 of 4,321')
    lab.background(cluster, 'elect', 'acme/alice', '--role', 'sync', '--',
                   'sleep', 600)
    page.wait('#batons', 'acme/alice (role sync)')
    page.wait('#events', 'sync of acme/alice')
    page.enter('#scope', 'acme/alice')
    page.wait('#found', 'sync')
    page.wait('#why', 'began to lead the role sync')
    for part in ('#batons', '#events', '#claims', '#found', '#why'):
        page.wait(part, 'laptop/' + MARKUP)
    equal('elements from names', page.run(
        'document.querySelectorAll("main img").length'), 0)
    until('a chart', lambda: page.run('!!document.querySelector("path.line")'))
    page.resize(360, 700)
    equal('wider than a phone', page.run(
        'document.documentElement.scrollWidth > innerWidth'), False)

    other.kill()
    page.wait('#verdict', '2 of 3; none may fail')
    page.wait('#verdict', 'down on node %d' % other.id)
    next(node for node in cluster.running() if node is not ours).kill()
    page.wait('#verdict', 'reaches 1 of 3 voters')
    page.wait('#verdict h2', 'No leader')
    ours.kill()
    page.wait('#verdict h2', "Node %d doesn't answer" % ours.id)
    ours.start()
    other.start()
    page.wait('#verdict', 'Voters up: 2 of 3')


def a_namespace_opens(lab):
    page = Page(lab)
    cluster = lab.cluster(size=1)
    client = Client(cluster.leader())
    odd = 'a?b#c&d'
    fill_two_pages(client)
    put_all(client, [(odd + '/' + MARKUP, 1), ('../g', 1)])
    for at, user in enumerate(['ann', MARKUP, MARKUP]):
        ok(client.open('shop/%s/d' % user, str(at)))
    lab.baton(cluster, 'quota', 'set', 'shop', 'sessions=4')
    largest = lab.baton(cluster, 'usage', 'shop')['largest']

    def on_button(namespace, code):
        return page.run('document.querySelector(%s).%s' % (json.dumps(
            '#namespaces button[value="%s"]' % namespace), code))

    def focus():
        return page.run(
            '(e => [e.value, e.ariaExpanded])(document.activeElement)')
    page.open('http://%s/' % cluster.leader().http)
    page.wait('#namespaces tbody tr', '3 of 4')
    for namespace in (odd, '..'):
        page.wait('#namespaces tbody', namespace)
    on_button('shop', 'focus()')
    page.press('\r')
    page.wait('.largest', 'as of')
    equal('as in the CLI', page.run(
        '[...document.querySelectorAll(".largest tbody")].map(b => [...b.rows]'
        '.map(r => [...r.cells].map(c => c.innerText)))'),
        [[[one['group'], text(one['used'])] for one in largest[kind]]
         for kind, text in (('sessions', str), ('shared_bytes', with_unit))])
    equal('elements from names', page.run(
        'document.querySelectorAll("main img").length'), 0)
    page.resize(360, 700)
    equal('wider than a phone', page.run(
        'document.querySelector(".largest").getBoundingClientRect().right'
        ' > innerWidth'), False)

    # The row moves up, since the open one closes.
    on_button(odd, 'focus()')
    page.press(' ')
    page.wait('.largest', 'No group has sessions')
    assert MARKUP in page.text('.largest')
    equal('opened', focus(), [odd, 'true'])
    lab.baton(cluster, 'quota', 'set', odd, 'shared_bytes=1')
    page.wait('#namespaces tbody tr', odd)
    page.press('\r')
    equal('closed', (focus(), page.text('.largest')), ([odd, 'false'], ''))

    on_button('..', 'closest("tr").cells[2].click()')
    page.wait('.largest', 'use the CLI')
    on_button('shop', 'click()')
    page.wait('.largest', 'u4207')
    ok(client.command('close_lease', {}))
    Tenants(lab, cluster)
    page.wait('#namespaces', 'names need a token')
    assert 'u4207' not in page.run('document.body.textContent')


def top_without_a_terminal(lab):
    cluster = lab.cluster(election_ms=1000)
    claim_falsely(cluster, 'acme/alice/laptop', 'tab-1')
    wanted = ('Voters up: 3 of 3', 'acme/alice/laptop', 'laptop/tab-1',
              'refused epoch 987654 via west', 'leads in term', 'granted')

    def has_all():
        said = lab.plain(cluster, 'top')[0]
        assert '\x1b' not in said, said
        return all(words in said for words in wanted)
    until('the whole frame', has_all)
    equal('members in JSON',
          len(lab.baton(cluster, 'top')['overview']['members']), 3)

    cluster.level()
    last, *others = cluster
    for node in others:
        node.kill()
    until('no leader', lambda: last.status().leader == 0)
    said, _ = lab.plain(cluster, 'top', code=3, timeout='3s')
    assert 'NO LEADER' in said and 'reaches 1 of 3 voters' in said \
        and said.count('unreachable') == 2 and 'acme/alice' in said, said


def top_on_a_terminal(lab):
    cluster = lab.cluster(size=1)
    Relay(cluster, ttl_ms=600000).open('acme/%s/laptop' % ('界' * 40), 'tab')
    tty = Terminal(lab, cluster, ('sh', '-i'))

    def resize(rows, columns):
        fcntl.ioctl(tty.master, termios.TIOCSWINSZ,
                    struct.pack('HHHH', rows, columns, 0, 0))

    def fits(rows, columns):
        """Reads a frame. True if it fills the width and isn't too large."""
        frame = re.sub(r'\x1b\[[\d;?]*[a-zA-Z]|\r', '', tty.wait('\x1b[H'))
        lines = frame.replace('界', '..').split('\n')
        return len(lines) <= rows and \
            columns - 1 <= max(map(len, lines)) <= columns

    tty.wait(PROMPT)
    before = termios.tcgetattr(tty.master)
    for end in ('q', CTRL_C):
        resize(30, 100)
        tty.type('TERM=xterm baton top\n')
        tty.wait(ENTERS)
        until('a frame', lambda: fits(30, 100))
        resize(9, 31)
        until('a smaller frame', lambda: fits(9, 31))
        tty.type(CTRL_Z)
        tty.wait(LEAVES)
        tty.wait(PROMPT)
        equal('modes while stopped', termios.tcgetattr(tty.master), before)
        tty.type('fg\n')
        tty.wait(ENTERS)
        tty.type(end)
        tty.wait(LEAVES)
        tty.wait(PROMPT)
        equal('modes', termios.tcgetattr(tty.master), before)
        tty.type('echo "code=$?."\n')
        tty.wait('code=0.')
        tty.wait(PROMPT)


if __name__ == '__main__':
    run([a_follower_knows_what_the_leader_does, forgotten_names_go, the_page,
         a_restart_makes_no_spike,
         a_namespace_opens, top_without_a_terminal, top_on_a_terminal])
