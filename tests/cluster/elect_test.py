"""`baton elect`: limited waits, order, slow stops, progress and retries."""
import signal

from commands import Commands
from lab import Lab, Relay, equal, run, until

HELD = 75


def held_differs_from_unreachable(lab: Lab) -> None:
    cluster = lab.cluster(1)
    sh = Commands(lab, cluster)
    for name, lock in (('baton', 'elect jobs/a'),
                       ('slot', 'elect jobs/b --slots 1')):
        equal('free', sh.start(lock + ' --wait 0', 'exit 9').ended(), 9)
        holder = sh.start(lock + ' --wait 1ms --tab t',
                          f'note {name}; await {name}')
        sh.noted(name)
        for more in (' --wait 0', ' --wait 200ms', ' --wait 0 --tab t'):
            equal(lock + more, sh.start(lock + more, 'true').ended(), HELD)
        sh.allow(name)
        equal('the limit ends no work', holder.ended(), 0)
    Relay(cluster).open('jobs/a/other', 't')
    waiter = sh.start('elect jobs/a --wait 5s --ttl 1m', 'true')
    sh.await_sessions('jobs/a', 2)
    waiter.signal(signal.SIGSTOP)
    cluster.leader().kill()
    waiter.signal(signal.SIGCONT)
    lab.baton(cluster, 'elect', 'jobs/a', '--wait', 0, '--', 'true', code=3,
              timeout='200ms')
    equal('it was held, but nobody knows now', waiter.ended(60), 3)


def another_machine_gets_its_turn(lab: Lab) -> None:
    cluster = lab.cluster(1)
    sh = Commands(lab, cluster)
    first = sh.start('elect jobs/a', 'note first; await end')
    sh.noted('first')
    other = Relay(cluster)
    other.open('jobs/a/other', 't')
    sh.start('elect jobs/a', 'await never')
    sh.await_sessions('jobs/a', 3)
    sh.allow('end')
    first.ended()
    equal('holder', lab.baton(cluster, 'leader', 'jobs/a')['device'], 'other')


def a_slow_stop_keeps_the_state(lab: Lab) -> None:
    cluster = lab.cluster(1)
    sh = Commands(lab, cluster)
    lab.baton(cluster, 'policy', 'set', 'jobs', '-', stdin='{"yield_ms": 200}')
    # The command takes five times as long as the policy allows.
    slow = '''trap 'sleep 1; echo kept > "$BATON_STATE_FILE"; exit' TERM
              note $NAME $BATON_SCOPE; sleep 600 & wait'''
    for name, more in (('baton', ''), ('slot', '--slots 1'),
                       ('partitions', '--partitions 2')):
        lock = f'elect jobs/{name} {more} --stop-timeout 1m'
        sh.start(lock, slow, NAME=name)
        scope = until('it leads', lambda: [
            line.split()[1] for line in sh.notes()
            if line.startswith(name)][name == 'partitions':])[0]
        sh.start(lock, f'note got {name} $(cat "$BATON_STATE_FILE"); sleep 600')
        if name != 'partitions':
            group = '/'.join(scope.split('/')[:2])
            sh.await_sessions(group, 2)
            to = max(lab.sessions(cluster, group),
                     key=lambda one: int(one['session']))
            lab.baton(cluster, 'handoff', group, to['device'], '--to',
                      to['session'], timeout='1m')
        sh.noted(f'got {name} kept')


def progress_outlasts_a_crash_and_the_value_does_not(lab: Lab) -> None:
    cluster = lab.cluster(1)
    sh = Commands(lab, cluster)
    write = ('baton state set jobs/other k v --fence "$BATON_SCOPE" '
             '--epoch $BATON_EPOCH >&2')
    save = f'echo 7 > "$BATON_STATE_FILE"; baton save && {write} && '
    locks = ['elect jobs/a', 'elect jobs/b --slots 1',
             'elect jobs/c --partitions 1 --tab t']
    publish = '''baton publish '"x"'
                 note $? $BATON_SCOPE $BATON_EPOCH; sleep 600'''
    holders = [sh.start(lock + ' --ttl 3s', save + publish) for lock in locks]
    until('all have saved', lambda: len(sh.notes()) == 3)
    terms = sorted(line.split() for line in sh.notes())
    equal('publish', [code for code, _, _ in terms], ['0', '1', '1'])
    equal('value', lab.baton(cluster, 'leader', 'jobs/a')['value'], 'x')
    for holder in holders:
        holder.kill()
    for lock in locks:
        equal(lock,
              sh.start(lock, 'exit $(cat "$BATON_STATE_FILE")').ended(), 7)
    for _, scope, epoch in terms:
        equal('former ' + scope, sh.start('elect jobs/a', f'''
            baton leader jobs/a | grep value && exit 1
            BATON_SCOPE='{scope}' BATON_EPOCH={epoch}
            baton save; saved=$?; {write}; exit $saved$?''').ended(), 44)


def a_failing_partition_is_retried_and_shown(lab: Lab) -> None:
    cluster = lab.cluster(1)
    sh = Commands(lab, cluster)
    old = sh.start('elect jobs/a --partitions 2 --retry', '''
        [ $BATON_PARTITION = 0 -o -e repaired ] || exit 5
        note old $BATON_PARTITION; sleep 600''')
    sh.noted('old 0')
    until('two failures', lambda: lab.baton(
        cluster, 'partitions', 'jobs/a')[1].get('failures', 0) > 1)
    shown = lab.plain(cluster, 'partitions', 'jobs/a')[0]
    assert 'partition 1 is failing' in shown and 'exit code 5' in shown, shown
    sh.allow('repaired')
    sh.noted('old 1')
    worker = 'elect jobs/a --partitions 1 --repartition --tab t'
    new = sh.start(worker, 'note new; echo 8 > "$BATON_STATE_FILE"')
    until('it waits', lambda: 'another number' in new.said())
    equal('starts', sh.notes(), ['old 0', 'old 1'])
    old.signal(signal.SIGTERM)
    equal('the new numbering', new.ended(), 0)
    equal('its state after a restart',
          sh.start(worker, 'exit $(cat "$BATON_STATE_FILE")').ended(), 8)


if __name__ == '__main__':
    run([held_differs_from_unreachable, another_machine_gets_its_turn,
         a_slow_stop_keeps_the_state,
         progress_outlasts_a_crash_and_the_value_does_not,
         a_failing_partition_is_retried_and_shown])
