"""Scenarios for work that takes its time, saves its progress, or fails."""
from __future__ import annotations

import json

from crew import EXPIRY_S, SHORT_MS, Crew, Hand, Lead, part, token, until
from lab import equal
from partitions import check_moves, settle
from workers import LANGUAGES

# Longer than the namespace's yield_ms and a right of SHORT_MS together.
SLOW_MS = 7500
ENDLESS_MS = 3600000


def ask_for(worker: Hand, holder: Lead, group: str) -> Lead:
    """Returns a successor, to which a hand-off will begin."""
    holder.leads()
    successor = worker.lead(group, device='successor')
    until('it waits', lambda: worker.call('leader', group)['backup'])
    worker.order('call', name='handoff', args=[group])
    return successor


def a_slow_holder(crew: Crew, language: str, group: str) -> None:
    worker = crew.hasty[language]
    holder = worker.lead(group, SHORT_MS, state='late', stop_ms=SLOW_MS)
    term = ask_for(worker, holder, group).leads(EXPIRY_S)
    part(term, state='late')
    assert holder.has('right_ends')[0]['at_us'] < term['at_us']
    equal('reason', holder.ends(), 'handoff')


def a_holder_that_never_stops(crew: Crew, language: str, group: str) -> None:
    """Its own limit ends the wait, and so does an operator."""
    worker = crew.hasty[language]
    limited = ask_for(worker, worker.lead(
        group + '-limited', SHORT_MS, state=1, stop_ms=ENDLESS_MS,
        stop_timeout_ms=2000), group + '-limited')
    forced = ask_for(worker, worker.lead(
        group, SHORT_MS, state=1, stop_ms=ENDLESS_MS), group)
    part(limited.leads(EXPIRY_S), state=None)
    equal('without a limit', forced.has('begins'), [])
    worker.order('call', name='demote', args=[group, 'stuck'])
    part(forced.leads(EXPIRY_S), state=None)


def a_slow_worker(crew: Crew, language: str, group: str) -> None:
    """Its partitions wait for it when another joins, and when it stops."""
    worker = crew.hasty[language]
    slow = worker.share(group, 4, SHORT_MS, stop_ms=SLOW_MS)
    alone = settle([slow], [4])
    other = worker.share(group, 4)
    both = settle([slow, other], [2, 2], EXPIRY_S)
    check_moves(alone, both, 2)
    slow.end()
    after = settle([slow, other], [0, 4], EXPIRY_S)
    check_moves(both, after, 2)
    equal('its end', slow.ends(), None)
    for end in slow.has('right_ends'):
        assert all(end['at_us'] < term['at_us'] for term in after[1].values()
                   if term['scope'] == end['scope']), end


def a_worker_that_is_too_slow(crew: Crew, language: str, group: str) -> None:
    """Its partition moves without the state, and its library says so."""
    worker = crew.hire(language, bearer=token(ns='hasty'), REPORTS='1')
    slow = worker.share(group, 2, stop_ms=SLOW_MS, stop_timeout_ms=1000)
    settle([slow], [2])
    other = worker.share(group, 2)
    _, moved = settle([slow, other], [1, 1], EXPIRY_S)
    equal('its state', [term.get('state') for term in moved.values()], [None])
    until('it reports the loss', lambda: any(
        "weren't handed over" in report['message']
        for report in worker.records('report')))


def states_of_a_pool(crew: Crew, language: str, group: str) -> None:
    """All slots go to the oldest waiter first, which passes two states on."""
    worker = crew.regulars[language]
    holders = [worker.lead(group, slots=3) for _ in range(3)]
    for turn in range(3):
        slots = [holder.leads()['slot'] for holder in holders]
        waiters = [worker.lead(group, slots=3) for _ in range(3)]
        until('all wait', lambda: all(
            crew.contenders(group, slot) == 4 for slot in slots))
        for slot, holder in zip(slots, holders):
            holder.end(state=[turn, slot])
        for waiter in waiters:
            part(waiter.leads(), state=[turn, waiter.leads()['slot']])
        holders = waiters


def states_of_a_restart(crew: Crew, language: str, group: str) -> None:
    """Nobody asks for the states of a worker that keeps its partitions, nor for
    those of the last worker."""
    one, two = crew.pair(language)
    share = one.share(group, 6, name='it', keep=True)
    before = settle([share], [6])
    share.stop()
    share = one.share(group, 6, name='it')
    after = settle([share], [6])
    check_moves(before, after, 6)
    share.use('save', partition=0, value=1)
    share.stop()
    share = one.share(group, 6, state=2)
    (held,) = settle([share], [6])
    part(held[0], state=1)
    part(held[5], state=[one.name, 5, after[0][5]['epoch']])
    share.stop()
    part(settle([two.share(group, 6)], [6])[0][0], state=2)


def saved_progress(crew: Crew, language: str, group: str) -> None:
    """After a crash, a baton, a slot and a partition go on from there."""
    victim, heir = crew.hire(language), crew.pair(language)[1]
    holders = [victim.lead(group, SHORT_MS),
               victim.lead(group + '-pool', SHORT_MS, slots=1)]
    for holder, state in zip(holders, ({'row_id': 2}, {'hex': 'ff00'})):
        holder.leads()
        holder.use('save', value=1)
        holder.use('save', value=state)
    share = victim.share(group + '-parts', 2, SHORT_MS)
    settle([share], [2])
    share.use('save', partition=1, value='half')
    part(share.refusal('save', partition=1, value='x' * 2000), code=400)
    crew.kill(victim)
    lead, slot = heir.lead(group), heir.lead(group + '-pool', slots=1)
    (held,) = settle([heir.share(group + '-parts', 2)], [2], EXPIRY_S)
    equal('states', [held[n].get('state') for n in (0, 1)], [None, 'half'])
    part(slot.leads(EXPIRY_S), state={'hex': 'ff00'})
    part(lead.leads(EXPIRY_S), state={'row_id': 2})
    # The end of a term must not bring back the state with which it began.
    lead.use('save', value=3)
    equal('its end', lead.end().ends(), None)
    assert lead.refusal('save', value='late')
    part(heir.lead(group).leads(), state=3)


def a_save_after_the_work(crew: Crew, language: str, group: str) -> None:
    """A timer may outlive the work. Its save is refused if the work's last
    state would replace it."""
    one, two = crew.pair(language)
    share = one.share(group, 1, state='last', returns=True)
    until('it rests', lambda: share.has('right_ends'))
    until('its term has ended', lambda: not share.use('right', partition=0))
    # The library takes the last state just after it has ended the term.
    refusal = until('it refuses', lambda: share.refusal(
        'save', partition=0, value='last'))
    part(refusal, status='STALE_EPOCH', code=409)
    assert share.refusal('save', partition=0, value='late')
    heir = two.share(group, 1)
    crew.joined(group, 2)
    share.stop()
    part(settle([heir], [1])[0][0], state='last')


def states_without_a_waiter(crew: Crew, language: str, group: str) -> None:
    """Work that was stopped or has failed resumes in its next run."""
    one, two = crew.pair(language)
    elector = one.elect(group, state=1)
    run = one.once(group + '-job', key='a', state=2, fails=True, backoff_ms=0)
    lead = one.lead(group + '-lead', state=3, fails=True)
    slot = one.lead(group + '-pool', slots=1, state=4, fails=True)
    for holder, error in ((elector, None), (run, 'other'), (lead, 'other'),
                          (slot, 'other')):
        holder.leads()
        equal('its end', holder.end().ends(), error)
    part(two.lead(group).leads(), state=1)
    part(two.lead(group + '-lead').leads(), state=3)
    part(two.lead(group + '-pool', slots=1).leads(), state=4)
    run = two.once(group + '-job', key='a', state=5, backoff_ms=0)
    part(run.leads(), state=2)
    equal('its end', run.end().ends(), None)
    part(one.once(group + '-job', key='b').leads(), state=None)


def finished_work(crew: Crew, language: str, group: str) -> None:
    """The next run starts afresh, even if the finished one had resumed."""
    worker = crew.regulars[language]
    kinds: list[dict[str, object]] = [{}, {'slots': 1}, {'role': 'sync'}]
    for kind in kinds:
        for fails, inherited in ((True, None), (False, 1), (False, None)):
            run = worker.lead(group, state=1, fails=fails, **kind)
            part(run.leads(), state=inherited)
            equal('its end', run.end().ends(), 'other' if fails else None)
        run = worker.lead(group, **kind)
        part(run.leads(), state=None)
        run.use('save', value=2)
        equal('its end', run.end(state=3).ends(), None)
        part(worker.lead(group, **kind).leads(), state=3)


def finish_partitions(worker: Hand, group: str,
                      **options: object) -> list[object]:
    """Runs two partitions to completion. Returns their inherited states."""
    share = worker.share(group, 2, state='done', returns=True, **options)
    until('both rest', lambda: len(share.has('right_ends')) == 2)
    for number in (0, 1):
        until('its term has ended',
              lambda: not share.use('right', partition=number))
    share.stop()
    return [term.get('state') for term in share.has('takes')]


def finished_partitions(crew: Crew, language: str, group: str) -> None:
    worker = crew.hire(language, REPORTS='1')
    interrupted = worker.share(group, 2, state='half')
    settle([interrupted], [2])
    interrupted.stop()
    for keep, inherited in ((False, 'half'), (True, None), (False, None)):
        equal('states', finish_partitions(worker, group, name='it', keep=keep),
              [inherited] * 2)
    equal('reported losses', [one for one in worker.records('report')
                              if 'states' in one['message']], [])


def finished_at_an_older_relay(crew: Crew, language: str, group: str) -> None:
    """The relay refuses `finished` and `epoch`, but the state arrives."""
    worker = crew.hire(language, crew.proxy.url + '/0.5.0')
    holder = worker.lead(group, state=1)
    holder.leads()
    equal('its end', holder.end().ends(), None)
    part(worker.lead(group).leads(), state=1)
    for inherited in (None, 'done'):
        equal('states', finish_partitions(worker, group + '-parts'),
              [inherited] * 2)


def a_state_after_a_loss(crew: Crew, language: str, group: str) -> None:
    """The baton returns to a session whose former work is still stopping."""
    worker = crew.hasty[language]
    former = worker.lead(group, 8000, state='old', stop_ms=14000,
                         stop_timeout_ms=1000)
    successor = ask_for(worker, former, group)
    successor.leads(EXPIRY_S)
    successor.use('save', value='new')
    equal('its end', successor.end().ends(), None)
    part(worker.lead(group).leads(EXPIRY_S), state='new')


def fences(crew: Crew, language: str, group: str) -> None:
    """The epochs of a slot and a partition work like that of a baton."""
    worker = crew.regulars[language]
    pool = group + '-pool'
    lead, slot = worker.lead(group), worker.lead(pool, slots=1, pool='p')
    share = worker.share(group, 2)
    for holder, user, term, scope in (
            (lead, group, lead.leads(), {}),
            (slot, pool, slot.leads(), {'slot': 0, 'pool': 'p'}),
            (share, group, settle([share], [2])[0][1], {'partition': 1})):
        write = {'group': user, 'key': 'a/b', 'value': 1}
        epoch, which = term['epoch'], scope if holder is share else {}
        part(worker.call('leader', user, **scope), epoch=epoch)
        equal('the epoch', worker.call('verify', user, epoch, **scope), True)
        equal('the term', holder.use('verify', **which), True)
        holder.use('set_state', **write, **which)
        assert worker.call('delete_state', user, 'a/b', epoch=epoch, **scope)
        equal('its end', holder.end().ends(), None)
        equal('the epoch', worker.call('verify', user, epoch, **scope), False)
        equal('the term', holder.use('verify', **which), False)
        part(holder.refusal('set_state', **write, **which),
             status='STALE_EPOCH')
        equal('the key', worker.call('get_state', user, 'a/b'), None)


def a_close_names_the_work(crew: Crew, language: str, group: str) -> None:
    """The relay passes on the states of all other grants."""
    share = crew.hire(language, f'{crew.proxy.url}/{group}').share(group, 3)
    (held,) = settle([share], [3])
    share.stop()
    part(json.loads(crew.proxy.last['/' + group, 'sessions']), op='close',
         begun={str(number): term['epoch'] for number, term in held.items()})
    holder = share.worker.lead(group + '-baton', state=1)
    epoch = holder.leads()['epoch']
    equal('its end', holder.end().ends(), None)
    part(json.loads(crew.proxy.last['/' + group, 'close']), epoch=epoch)


def states_without_space(crew: Crew, language: str, group: str) -> None:
    crew.lab.baton(crew.cluster, 'policy', 'set', 'tight', '-',
                   stdin='{"keys_max": 2}')
    worker = crew.hire(language, bearer=token(ns='tight'), REPORTS='1')
    share = worker.share(group, 3)
    settle([share], [3])
    share.stop()
    until('it reports the loss', lambda: any(
        'without a successor: 2;' in report['message']
        for report in worker.records('report')))


def a_failing_partition(crew: Crew, language: str, group: str) -> None:
    worker = crew.hire(language, REPORTS='1')
    share = worker.share(group, 2, retry=True, failures=2)
    until('its third run', lambda: len(share.has('takes')) == 4)
    (held,) = settle([share], [2])
    equal('the runs', [one['epoch'] for one in share.has('takes')
                       if one['partition'] == 0], [held[0]['epoch']] * 3)
    part(held[0], state=[worker.name, 0, held[0]['epoch']])
    # A write of the key may get lost, so this work fails until one arrives.
    failing = worker.share(group + '-shown', 1, retry=True, fails=True)
    (shown,) = until('it is shown', lambda: [
        one for one in worker.call('list_state', group + '-shown',
                                   prefix='failing/')
        if one['value']['failures'] >= 2], EXPIRY_S)
    failing.stop()
    part(shown, key='failing/partition-0')
    assert 'the work fails' in shown['value']['error'] and shown['ttl_ms'] > 0
    assert any('the work fails' in one['message']
               for one in worker.records('report'))
    # A partition that never works still moves, and lets its worker stop.
    hopeless = worker.share(group, 2, retry=True, fails=True)
    until('it is retried', lambda: len(hopeless.has('takes')) > 1)
    hopeless.stop()
    settle([share], [2])


def another_count(crew: Crew, language: str, group: str) -> None:
    """A rolling deploy: the new numbering begins after the old one's end."""
    worker, other = crew.hire(language, REPORTS='1'), crew.pair(language)[1]
    old = [other.share(group, 2, stop_ms=50) for _ in range(2)]
    settle(old, [1, 1])
    new = [worker.share(group, 6, repartition=True)]
    until('it reports its wait', lambda: worker.records('report'))
    old[0].stop()
    settle(old + new, [0, 2, 0])
    old[1].stop()
    (held,) = settle(new, [6])
    for term in held.values():
        assert term['at_us'] > old[1].has('right_ends')[-1]['at_us']
        equal('a state of the old numbering', term.get('state'), None)


def small_groups(crew: Crew) -> None:
    """The workers start one after the other, so the first two have all."""
    groups = ['small-%d' % n for n in range(6)]
    shares = []
    for language in LANGUAGES:
        worker = crew.hire(language, bearer=token(ns='small'))
        shares.append([worker.share(group, 2) for group in groups])
        until(worker.name + ' has its share', lambda: all(
            abs(sum(len(one.held()) for one in own) - 12 / len(shares)) <= 1
            for own in shares), EXPIRY_S)
