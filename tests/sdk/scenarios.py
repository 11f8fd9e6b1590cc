"""The scenarios of BUSY, WAITING and SLOW get a language, and a group of their
own. Those of ALL and ALL_SLOW have workers of all languages."""
import hmac
import os
import signal
import subprocess
import time

import electors
import jobs_once
import locks
import partitions
import roles
import slow_work
import values
from crew import EXPIRY_S, SHORT_MS, let_pass, part, token, until
from gateway import SECRET
from lab import BIN, equal, free_port
from relay_ask_test import Page
from room_members import FORGOTTEN, REMOVED, enter
from rooms import ALL as RIGHTS
from workers import HERE, LANGUAGES, PYTHON, now_us

BYTES = {'hex': 'ff00'}
# A library must leave the names in an app's values alone.
VALUE = {'row_id': 7, 'text_base64': 'é', 'list': [None, False]}


def succession(crew, language, group):
    """A state passes between languages, also through an idle holder."""
    one, two = crew.pair(language)
    holder, epoch, inherited = one.lead(group), 0, None
    for worker, state in ((two, VALUE), (one, BYTES), (two, None), (one, 0),
                          (two, 'x' * 2000), (one, None)):
        term = holder.leads()
        equal('state', term.get('state'), inherited)
        assert term['epoch'] > epoch
        epoch, successor = term['epoch'], worker.lead(group)
        crew.joined(group, 2)
        assert not successor.has('begins')
        refused = len(str(state)) > 1000
        equal('its end', holder.end(state=state).ends(),
              'INVALID' if refused else None)
        inherited = None if refused else inherited if state is None else state
        crew.joined(group, 1)
        holder = successor
    holder.leads()


def a_hundred_scopes(crew, language, group):
    one, two = crew.hire(language), crew.regulars[language]
    groups = ['%s-%d' % (group, n) for n in range(100)]
    holders = [one.lead(name) for name in groups]
    for holder in holders:
        holder.leads()
    successors = [two.lead(name) for name in groups]
    until('all wait', lambda: all(
        row['backup'] for row in one.call('leaders', groups)))
    for n, holder in enumerate(holders):
        holder.end(state=n)
    equal('states', [lead.leads()['state'] for lead in successors],
          list(range(100)))
    waiter = one.lead(groups[0])
    crew.joined(groups[0], 2)
    equal('a wait', waiter.end().ends(), 'cancelled')
    crew.joined(groups[0], 1)
    for lead in successors:
        lead.end()


def operators(crew, language, group):
    one, two = crew.pair(language)
    part(one.refusal('handoff', group), status='NOT_FOUND')
    first = one.lead(group, state=VALUE, device='a')
    epoch = first.leads()['epoch']
    second = two.lead(group, state=1, device='b')
    crew.joined(group, 2)
    passed = one.call('handoff', group)
    equal('reason', first.ends(), 'handoff')
    part(second.leads(), epoch=passed, state=VALUE)
    third = one.lead(group, state=2, features=['gpu'])
    crew.joined(group, 2)
    part(one.refusal('demote', group, 'slow', epoch=epoch),
         status='STALE_EPOCH', code=409)
    equal('epoch', one.call('demote', group, 'slow'), third.leads()['epoch'])
    equal('reason', second.ends(), 'lost')
    part(first.has('result')[0]['error'], why='handoff')
    part(second.has('result')[0]['error'], why='demoted')
    one.call('forget', group)
    equal('reason', third.ends(), 'lost')


def rooms(crew, language, group):
    worker, room = crew.regulars[language], {'room': group}
    users = [group + '-ann', group + '-bob']
    for user in users:
        worker.call('admit', room, user, RIGHTS)
    watch = worker.watch(rooms=[group], types=['leader'])
    ann, bob = (enter(crew.relay, user, {}, group) for user in users)
    leader = worker.call('leader', room)
    part(leader, room=group)
    part(leader['holder'], user=users[0], device=ann.name)
    part(until('its event', lambda: worker.events(watch, 'leader'))[0],
         room=group, member=users[0])
    equal('members', sorted(
        one['user'] for one in worker.call('presence', room)['devices']), users)
    worker.call('send', room, 1, member=users[1])
    worker.call('send', room, 2)
    equal('messages', [one.delivery().data for one in (ann, bob, bob)],
          [b'2', b'1', b'2'])
    revision = worker.call('set_state', room, 'a/b', VALUE)
    for version in (worker.call('get_state', room, 'a/b'),
                    *worker.call('list_state', room),
                    *worker.call('state_versions', room, 'a/b')):
        part(version, value=VALUE, revision=revision)
    equal('the user of that name', worker.call('list_state', group), [])
    assert worker.call('delete_state', room, 'a/b') > revision
    part(worker.refusal('presence', 'baton-room:' + group), code=400)
    worker.call('remove', room, users[0], ttl_ms=600000)
    equal('removed', ann.until_closed().code, REMOVED)
    worker.call('forget', room)
    equal('erased', bob.until_closed().code, FORGOTTEN)


def slots(crew, language, group):
    one, two = crew.pair(language)
    holders = []
    for worker in (one, two, one):
        holders.append(worker.lead(group, slots=3))
        holders[-1].leads()
    equal('slots', sorted(lead.leads()['slot'] for lead in holders), [0, 1, 2])
    waiter = one.lead(group, slots=3)
    slot = holders[1].leads()['slot']
    until('it waits', lambda: crew.contenders(group, slot) == 2)
    holders[1].end(state='next')
    part(waiter.leads(), slot=slot, state='next')
    # All of them start at once, and win several slots each.
    rush = [worker.lead(group + '-8', slots=8) for worker in (one, two) * 4]
    equal('slots', sorted(lead.leads()['slot'] for lead in rush),
          list(range(8)))


def questions(crew, language, group):
    worker = crew.regulars[language]
    part(worker.call('leader', group), holder=None, epoch=0)
    equal('nobody', worker.call('leaders', []), [])
    chosen = {'users': [group, 'a b&c'], 'types': ['leader', 'false_claim']}
    watch = worker.watch(**chosen)
    epoch = worker.lead(group, device='host', priority=5).leads()['epoch']
    leader = worker.call('leader', group, consistency='stale')
    part(leader, user=group, epoch=epoch, backup=None, handing_over=False)
    part(leader['holder'], device='host')
    equal('true', worker.call('verify', group, epoch), True)
    equal('false', worker.call('verify', group, epoch + 1), False)
    equal('none', worker.call('verify', group, 0), False)
    equal('no such device', worker.call('verify', group, epoch, device='x'),
          False)
    crew.joined(group, 1)
    (device,) = worker.call('presence', group)['devices']
    part(device, device='host', tabs=1)
    part(device['capabilities'], priority=5)
    (claim,) = until('the claim', lambda: worker.events(watch, 'false_claim'))
    part(claim, epoch=epoch + 1, current_epoch=epoch)
    again = worker.watch(after=worker.events(watch, 'leader')[-1]['id'],
                         **chosen)
    equal('resumed',
          [one['event']['type'] for one in worker.records('event', again)],
          ['false_claim', 'synced'])


def state(crew, language, group):
    worker = crew.regulars[language]
    equal('absent', worker.call('get_state', group, 'a/b'), None)
    revision = 0
    for value in (VALUE, BYTES, None, 'x' * 10000):
        revision = worker.call('set_state', group, 'a/b', value,
                               if_revision=revision)
        part(worker.call('get_state', group, 'a/b'), value=value,
             revision=revision)
    part(worker.refusal('set_state', group, 'a/b', 1, if_revision=0),
         status='CONFLICT', code=409, revision=revision)
    part(worker.refusal('set_state', group, 'a/b', 1, epoch=1), code=409)
    part(worker.call('state_versions', group, 'a/b')[2], value=BYTES)
    worker.call('set_state', group, 'c/d', 1, ttl_ms=600000, writer='w',
                sequence=2)
    part(worker.refusal('set_state', group, 'c/d', 2, writer='w', sequence=1),
         code=409)
    (version,) = worker.call('list_state', group, prefix='c/')
    part(version, key='c/d', value=1)
    assert version['ttl_ms'] > 0
    assert worker.call('delete_state', group, 'a/b') > revision
    equal('deleted', worker.call('get_state', group, 'a/b'), None)


def lost_answers(crew, language, group):
    """The retry at the next relay has the same id."""
    urls = crew.proxy.url + '/loses/', crew.proxy.url + '/passes'
    writer = crew.hire(language, *urls)
    writer.call('set_state', group, 'a/b', 1, if_revision=0)
    equal('versions', len(writer.call('state_versions', group, 'a/b')), 1)
    crew.hire(language, *urls).lead(group).leads()
    crew.joined(group, 1)
    nowhere = 'http://127.0.0.1:%d' % free_port()
    sender = crew.hire(language, urls[0], nowhere, IMPATIENT='1')
    part(sender.refusal('send', group, 1), status='UNKNOWN', code=0)


def refusals(crew, language, group):
    worker = crew.regulars[language]
    equal('a TTL', worker.lead(group, 10).ends(), 'other')
    equal('slots', worker.lead(group, slots=257).ends(), 'INVALID')
    part(worker.refusal('leader', ''), status='INVALID', code=400)
    part(worker.result(worker.order('watch',
                                    options={'types': ['x']}))['error'],
         code=400)


def tls(crew, language, group):
    file = crew.authority.certificate
    worker = crew.hire(language, crew.secure.url, SSL_CERT_FILE=file,
                       NODE_EXTRA_CA_CERTS=file)
    worker.watch(users=[group])
    lead = worker.lead(group)
    lead.leads()
    equal('its end', lead.end().ends(), None)
    doubter = crew.hire(language, crew.secure.url, IMPATIENT='1')
    assert 'certificate' in doubter.refusal('leader', group)['message']


def new_tokens(crew, language, group):
    """A revoked token ends what waits, which goes on with the next token."""
    file = os.path.join(crew.lab.folder, group)

    def give(name):
        with open(file + '.new', 'w', encoding='ascii') as text:
            text.write(token(name) + '\n')
        os.rename(text.name, file)
    give(group + '-old')
    worker = crew.hire(language, TOKEN_FILE=file)
    fixed = crew.hire(language, bearer=token(group + '-old'))
    holder = worker.lead(group)
    holder.leads()
    waiter = worker.lead(group)
    watches = [one.watch(users=[group]) for one in (worker, fixed)]
    give(group + '-new')
    worker.call('revoke', group + '-old')
    part(fixed.result(watches[1])['error'], code=401)
    part(fixed.refusal('leader', group), code=401)
    assert fixed.lead(group).ends()
    until('it resumes', lambda: len(worker.events(watches[0], 'synced')) > 1)
    equal('its end', holder.end().ends(), None)
    waiter.leads()


def signatures(crew, language, group):
    worker = crew.regulars[language]
    signed = worker.value('sign', secret='"%s"\n' % SECRET.decode(), user='me')
    equal('a secret', crew.relay.post('/v1/leader', {'user': group}, signed)[0],
          200)
    assert 'error' in worker.result(worker.order('sign', secret='short',
                                                 user='me'))
    curves = ['ES256', 'ES384', 'ES512', 'EdDSA']
    tool = os.path.join(BIN, 'baton-token')
    file = os.path.join(crew.lab.folder, group)
    for n, alg in enumerate({'go': curves, 'node': curves + [
            'RS256', 'PS384', 'HS512']}.get(language, [])):
        subprocess.run([tool, 'new-key', '--alg', alg, '-o', file]
                       + ['--add'] * (n > 0), check=True, capture_output=True)
        with open(file, encoding='ascii') as keys:
            signed = worker.value('sign', keys=keys.read(), user='me')
        checked = subprocess.run([tool, 'check', '--keys', file, signed],
                                 capture_output=True, text=True, check=False)
        assert checked.returncode == 0, (alg, checked.stdout, checked.stderr)

    def header(age=0, secret=SECRET):
        at = int(time.time()) - age
        return 't=%d,v1=%s' % (at, hmac.digest(
            secret, b'%d.%s' % (at, '"é"'.encode()), 'sha256').hex())
    for good, given in ((True, header()), (False, header(400)),
                        (False, header(-400)), (False, header(0, b'another')),
                        (False, header()[:-1]), (False, 't=x,v1=é'), (False,
                                                                      '')):
        equal(given, worker.value('hook', secret=SECRET.decode() + '\n',
                                  header=given, body='"é"'), good)
    equal('no secret', worker.value('hook', secret='', header=header(0, b''),
                                    body='"é"'), False)


def a_short_pause(crew, language, group):
    """The terms begin at different times, so that the pause falls early and
    late between two renewals."""
    worker, ttl_s = crew.hire(language), 8
    leads = []
    for n in range(10):
        leads.append(worker.lead('%s-%d' % (group, n), ttl_s * 1000))
        leads[-1].leads()
        let_pass(ttl_s / 80)
    share = worker.share(group, 2, ttl_s * 1000)
    held = partitions.settle([share], [2])
    leads[-1].renews()
    worker.process.signal(signal.SIGSTOP)
    let_pass(ttl_s)
    worker.process.signal(signal.SIGCONT)
    resumed_us = now_us()
    for lead in leads + [share]:
        lead.lasts('until_us', resumed_us + ttl_s * 1000000)
    equal('its partitions', [share.held()], held)


def a_long_pause(crew, language, group):
    """The holder wakes without a right, and its waiting lead with a new
    session."""
    one, two = crew.hire(language), crew.pair(language)[1]
    first = one.lead(group, SHORT_MS)
    first.leads()
    second, third = two.lead(group), one.lead(group, SHORT_MS)
    crew.joined(group, 3)
    one.process.signal(signal.SIGSTOP)
    second.leads(EXPIRY_S)
    crew.joined(group, 1)
    one.process.signal(signal.SIGCONT)
    equal('reason', first.ends(), 'expired')
    crew.joined(group, 2)
    second.end()
    third.leads()


def a_killed_worker(crew, language, group):
    one, two = crew.hire(language), crew.pair(language)[1]
    first = one.lead(group, SHORT_MS)
    first.leads()
    second = two.lead(group)
    first.renews()
    crew.kill(one)
    second.leads(EXPIRY_S)


def pages(crew):
    page = Page(crew.lab, crew.relay, 'laptop')
    until('it leads',
          lambda: crew.relay.ok('/v1/leader', user='alice')['epoch'])
    for language in LANGUAGES:
        worker = crew.regulars[language]
        equal('echo', worker.call('request', 'alice', VALUE, wait_ms=15000),
              VALUE)
        part(worker.refusal('request', 'alice', 'throw', wait_ms=15000),
             status='FAILED', code=502)
        part(worker.refusal('request', 'alice', 'hang', wait_ms=50),
             status='UNKNOWN', code=504)
        for options in ({'kind': 'kept'}, {'to': 'leader'}):
            data = [language, options]
            part(worker.call('send', 'alice', data, **options), repeated=False)
            until('it arrives', lambda: data in page.data('message'))


def python_rules(crew):
    made = subprocess.run(
        PYTHON + ['-X', 'dev', os.path.join(HERE, 'python_rules.py')],
        env=dict(os.environ, **crew.regulars['python'].env), timeout=EXPIRY_S,
        capture_output=True, text=True, check=False)
    equal('its end', (made.returncode, made.stderr), (0, ''))


def go_rules(crew):
    equal('broken rules', crew.regulars['go'].value('rules'), [])


def failing_relays(crew):
    """Terms, waits, partitions, writes and watches go on at the next relay."""
    relays = [crew.new_relay() for _ in range(3)]
    urls = [relay.url for relay in relays + [crew.relay]]
    workers = [crew.hire(language, *urls) for language in LANGUAGES]
    holders = [one.lead(one.name, SHORT_MS) for one in workers]
    for lead in holders:
        lead.leads()
    waiters = [one.lead(one.name, SHORT_MS) for one in workers]
    watches = [one.watch(users=['failing'], types=['state']) for one in workers]
    shares = []
    for n, one in enumerate(workers, 1):
        shares.append(one.share('failing', 12, SHORT_MS))
        held = partitions.settle(shares, [12 // n] * n)
    keys = []
    for relay, fault in zip(relays, (signal.SIGKILL, signal.SIGSTOP,
                                     signal.SIGTERM)):
        relay.process.signal(fault)
        keys += ['%s/%d' % (one.name, fault) for one in workers]
        writes = [one.order('call', name='set_state', args=['failing', key, 1])
                  for one, key in zip(workers, keys[-len(workers):])]
        for one, n in zip(workers, writes):
            assert 'error' not in one.result(n), one.result(n)
        for one, watch, lead in zip(workers, watches, holders):
            lead.renews()
            until(one.name + ' sees all', lambda: len(
                one.events(watch, 'state')) >= len(keys))
    # It still has requests, and deadlines for the sessions that have left it.
    relays[1].process.signal(signal.SIGCONT)
    holders[0].outlasts()
    equal('partitions', [share.held() for share in shares], held)
    shares[0].stop()
    partitions.check_moves(held, partitions.settle(shares[1:], [4] * 3), 3)
    for one, watch, holder, waiter in zip(workers, watches, holders, waiters):
        equal('resets', len(one.events(watch, 'reset')), 1)
        equal('keys',
              sorted(event['key'] for event in one.events(watch, 'state')),
              sorted(keys))
        equal('its end', holder.end(state=1).ends(), None)
        part(waiter.leads(), state=1)


def no_relay(crew):
    """The work has stopped before the successor begins."""
    relay = crew.new_relay()
    holders = [crew.hire(language, relay.url).lead(language, SHORT_MS)
               for language in LANGUAGES]
    for lead in holders:
        lead.leads()
    successors = [crew.pair(language)[1].lead(language)
                  for language in LANGUAGES]
    relay.process.signal(signal.SIGSTOP)
    for holder, successor in zip(holders, successors):
        began_us = successor.leads(EXPIRY_S)['at_us']
        equal('reason', holder.ends(), 'expired')
        assert holder.has('right_ends')[0]['at_us'] < began_us


def taking_turns(crew):
    workers = [crew.hire(language) for language in LANGUAGES]
    for one in workers:
        one.order('lead', group='turns', hold_ms=1, options={'ttl_ms': 2000})
    until('each has had its turns', lambda: all(
        len(one.records('begins')) >= 10 for one in workers), EXPIRY_S)
    for one in workers:
        crew.kill(one)


# Thousands of Python's threads can take both cores for seconds.
ALONE = (partitions.most_partitions,)
# These need the processor, and would delay the others' renewals.
BUSY = (a_hundred_scopes, succession, slots, questions, state, signatures,
        refusals, new_tokens, lost_answers, tls, partitions.shares,
        partitions.work_that_ends, partitions.a_refused_state,
        partitions.a_demotion, jobs_once.once_for_each_key,
        jobs_once.once_that_fails, jobs_once.once_that_skips, locks.tries,
        locks.waiters_in_order, electors.an_elector, electors.published_values,
        electors.a_waiter_that_has_gone, slow_work.states_of_a_pool,
        slow_work.states_of_a_restart, slow_work.fences,
        slow_work.a_close_names_the_work, slow_work.states_without_space,
        slow_work.a_failing_partition, slow_work.another_count,
        values.values_of_others, values.states_at_their_size,
        values.deep_values, values.saved_secrets, jobs_once.once_with_progress,
        jobs_once.once_in_local_time, slow_work.states_without_a_waiter,
        slow_work.finished_work, slow_work.finished_partitions,
        slow_work.a_save_after_the_work,
        slow_work.finished_at_an_older_relay, locks.why_learns_of_a_failure,
        roles.roles_of_a_user, roles.roles_of_a_room)
WAITING = (a_short_pause, a_long_pause, a_killed_worker,
           partitions.lost_workers, partitions.restarts,
           partitions.a_pause_within_the_grace, partitions.epochs_that_return)
ALL = (failing_relays, no_relay, taking_turns, pages, partitions.all_languages)
# These mostly wait, too. Beside the others, too many workers would start at
# once.
SLOW = (locks.a_silent_relay, slow_work.a_slow_worker, slow_work.a_slow_holder,
        slow_work.a_holder_that_never_stops, slow_work.saved_progress,
        slow_work.a_worker_that_is_too_slow,
        jobs_once.once_that_dies, jobs_once.once_with_lost_answers,
        electors.an_elector_that_is_cut_off, electors.a_stop_during_an_outage,
        locks.limited_waits,
        locks.an_older_relay, slow_work.a_state_after_a_loss,
        partitions.epochs_that_return_during_work,
        partitions.epochs_that_return_after_work,
        partitions.epochs_that_return_without_saves)
ALL_SLOW = (electors.node_rules, jobs_once.once_in_all_languages,
            slow_work.small_groups, roles.roles_of_a_page)
# An erasure resets each watch that resumes across it, so these come last.
ERASING = (operators, rooms, partitions.an_erasure)
