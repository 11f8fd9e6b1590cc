"""`baton elect`: limited waits, order, slow stops, progress and retries."""
import signal
import socket

import wire
from commands import Commands
from lab import Lab, Process, Relay, equal, run, until
from tcp_proxy import Connection, TcpProxy

HELD = 75
SAVE = 'echo 7 > "$BATON_STATE_FILE"; baton save; '
EXIT_WITH_STATE = 'exit $(cat "$BATON_STATE_FILE")'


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
    node = cluster.leader()

    class KillsAtTheLastCheck(Connection):
        """When its time is up, a waiter asks who holds the lock."""
        greeted = False

        def on_data(self, data: bytes, up: bool) -> None:
            rest = data if up else b''
            while rest:
                end = 4 + int.from_bytes(rest[:4], 'big')
                if self.greeted and wire.decode(
                        'ClientRequest', rest[4:end]).get_leader is not None:
                    node.kill()
                self.greeted, rest = True, rest[end:]
            self.forward(data, up)

    proxy = TcpProxy(node.client, KillsAtTheLastCheck)
    lab.undo.append(proxy.close)
    node.client = proxy.address
    waiter = sh.start('elect jobs/a --wait 1s --ttl 1m', 'true')
    until('the node is killed', lambda: not node.running())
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
    holders = [sh.start(lock + ' --ttl 12s', save + publish) for lock in locks]
    until('all have saved', lambda: len(sh.notes()) == 3)
    terms = sorted(line.split() for line in sh.notes())
    equal('publish', [code for code, _, _ in terms], ['0', '1', '1'])
    equal('value', lab.baton(cluster, 'leader', 'jobs/a')['value'], 'x')
    for holder in holders:
        holder.kill()
    for lock in locks:
        equal(lock,
              sh.start(lock, 'exit $(cat "$BATON_STATE_FILE")').ended(60), 7)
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
    new = sh.start(worker, 'note new; echo 8 > "$BATON_STATE_FILE"; exit 9')
    until('it waits', lambda: 'another number' in new.said())
    equal('starts', sh.notes(), ['old 0', 'old 1'])
    old.signal(signal.SIGTERM)
    equal('the new numbering', new.ended(), 9)
    equal('its state after a restart',
          sh.start(worker, 'exit $(cat "$BATON_STATE_FILE")').ended(), 8)


def ask_for_hand_off(sh: Commands, group: str) -> None:
    sh.await_sessions(group, 2)
    to = max(sh.lab.sessions(sh.cluster, group),
             key=lambda one: int(one['session']))
    sh.lab.background(sh.cluster, 'handoff', group, to['device'], '--to',
                      to['session'])


def begin_hand_off(sh: Commands, lock: str,
                   stop: str) -> tuple[Process, Process]:
    """Returns a holder that has saved 7 and now runs `stop`, and its successor,
    which exits with its state."""
    holder = sh.start(lock + ' --stop-timeout 5m', SAVE + f"""
        trap 'note stops; {stop}; exit 0' TERM
        note $BATON_SCOPE; sleep 600 & wait""")
    group = '/'.join(until('it leads', sh.notes)[0].split('/')[:2])
    successor = sh.start(lock, EXIT_WITH_STATE)
    ask_for_hand_off(sh, group)
    sh.noted('stops')
    return holder, successor


def the_successor_of_a_slot_outwaits_a_slow_stop(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    # The successor first doubts the hand-off after 10 s.
    holder, successor = begin_hand_off(
        sh, 'elect jobs/a --slots 1', 'sleep 12; echo 8 > "$BATON_STATE_FILE"')
    holder.ended(60)
    assert 'CONFLICT' not in holder.said(), holder.said()
    equal('state', successor.ended(), 8)


def a_refused_yield_keeps_the_state(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    holder, successor = begin_hand_off(
        sh, 'elect jobs/a', 'await end; echo 8 > "$BATON_STATE_FILE"')
    successor.signal(signal.SIGTERM)
    sh.await_sessions('jobs/a', 1)
    sh.allow('end')
    holder.ended()
    assert 'CONFLICT' in holder.said(), holder.said()
    equal('state', sh.start('elect jobs/a', EXIT_WITH_STATE).ended(), 8)


def a_long_state_is_reported_and_spoils_no_other(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    lab.baton(sh.cluster, 'policy', 'set', 'jobs', '-',
              stdin='{"state_bytes_max": 100}')
    fill = 'seq 100 > "$BATON_STATE_FILE"'
    yielder, successor = begin_hand_off(sh, 'elect jobs/a', fill)
    equal('the saved progress', successor.ended(), 7)
    lock = 'elect jobs/c --partitions 2 --tab t'
    worker = sh.start(lock, f"""
        [ $BATON_PARTITION = 0 ] && {fill} && await written && exit
        echo 8 > "$BATON_STATE_FILE"; touch written; sleep 600""")
    worker.ended()
    equal('the other partition', sh.start(
        lock, '[ $BATON_PARTITION = 0 ] && sleep 600; ' + EXIT_WITH_STATE
    ).ended(), 8)
    for one in (yielder, worker, sh.start('elect jobs/b', fill)):
        one.ended()
        equal(one.said(), one.said().count('without its state'), 1)
        assert '100' in one.said(), one.said()


def an_emptied_file_erases_the_progress(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    empty = ': > "$BATON_STATE_FILE"'
    equal('a yield', begin_hand_off(sh, 'elect jobs/a', empty)[1].ended(), 0)
    for lock in ('elect jobs/b', 'elect jobs/c --slots 1',
                 'elect jobs/d --partitions 1'):
        sh.start(lock, SAVE + empty).ended()
        equal(lock, sh.start(lock, EXIT_WITH_STATE).ended(), 0)
    lock = 'elect jobs/e --partitions 2'
    sh.start(lock, f'{SAVE}{empty}; note emptied; sleep 600')
    until('both are empty', lambda: sh.notes().count('emptied') == 2)
    equal('a partition moves', sh.start(lock, EXIT_WITH_STATE).ended(), 0)


def a_former_holder_leaves_no_state(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    former = sh.start('elect jobs/a --ttl 1m', SAVE + """
        echo 8 > "$BATON_STATE_FILE"; note leads; await end; note ends""")
    sh.noted('leads')
    other = sh.start('elect jobs/a', 'await never')
    sh.await_sessions('jobs/a', 2)
    former.signal(signal.SIGSTOP)
    sh.allow('end')
    sh.noted('ends')
    lab.baton(sh.cluster, 'demote', 'jobs/a', socket.gethostname(),
              '--reason', 'test')
    other.signal(signal.SIGTERM)
    sh.await_sessions('jobs/a', 1)
    former.signal(signal.SIGCONT)
    former.ended()
    equal('state', sh.start('elect jobs/a', EXIT_WITH_STATE).ended(), 7)


def a_kill_at_a_hand_off_is_explained(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    lab.baton(sh.cluster, 'policy', 'set', 'jobs', '-',
              stdin='{"yield_ms": 200}')
    locks = ('elect jobs/a', 'elect jobs/b --partitions 2')
    holders = [sh.start(lock, 'trap "" TERM; note leads; sleep 600')
               for lock in locks]
    until('all lead', lambda: len(sh.notes()) == 3)
    for lock in locks:
        sh.start(lock, 'sleep 600')
    ask_for_hand_off(sh, 'jobs/a')
    until('both name the option',
          lambda: all('--stop-timeout' in one.said() for one in holders))


def a_lock_in_a_partition_saves_nothing(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    for inner, code in (('elect jobs/b', 1), ('elect jobs/c --slots 1', 1),
                        ('once jobs/d --key k', 0)):
        equal(inner, sh.start('elect jobs/a --partitions 1',
                              f'baton {inner} -- baton save').ended(), code)


def a_killed_waiter_passes_the_state_on(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    for i, (verb, more) in enumerate((('elect', ''), ('elect', '--slots 1'),
                                      ('once', '--key k --backoff 0'))):
        lock = f'{verb} jobs/{i} {more} --ttl 5m'
        holder = sh.start(lock, f'''note $BATON_SCOPE; await end{i}
                                    echo 7 > "$BATON_STATE_FILE"; false''')
        scope = until('it leads', lambda: sh.notes()[i:])[0]
        group = '/'.join(scope.split('/')[:2])
        waiters = []
        for n in (2, 3, 4, 5):
            waiters.append(sh.start(lock, EXIT_WITH_STATE))
            sh.await_sessions(group, n)
        waiting, terminated, granted, last = waiters
        waiting.kill()
        sh.await_sessions(group, 4)
        terminated.signal(signal.SIGSTOP)
        granted.signal(signal.SIGSTOP)
        sh.allow(f'end{i}')
        holder.ended()
        terminated.signal(signal.SIGTERM)
        terminated.signal(signal.SIGCONT)
        terminated.ended()
        granted.kill()
        equal(lock, last.ended(), 7)
        sh.await_sessions(f'jobs/{i}', 0)


def a_last_state_without_space_is_reported(lab: Lab) -> None:
    cluster = lab.cluster(1)
    sh = Commands(lab, cluster)
    lab.baton(cluster, 'policy', 'set', 'jobs', '-',
              stdin='{"value_bytes_max": 100}')
    for i, more in enumerate(('', '--slots 1', '--partitions 1')):
        holder = sh.start(f'elect jobs/{i} {more} --stop-timeout 1m',
                          'seq 100 > "$BATON_STATE_FILE"; exit 9')
        equal(more, holder.ended(), 9)
        assert 'without a successor: 1;' in holder.said(), holder.said()
    # A named worker's state waits for its restart.
    named = 'elect jobs/named --partitions 1 --tab a --stop-timeout 1m'
    sh.start(named, 'printf %0200d 7 > "$BATON_STATE_FILE"; exit 9').ended()
    equal('its restart', sh.start(named, EXIT_WITH_STATE).ended(), 7)


def only_unfinished_work_is_resumed(lab: Lab) -> None:
    sh = Commands(lab, lab.cluster(1))
    write = 'echo 7 > "$BATON_STATE_FILE"; '
    for i, more in enumerate(('', '--slots 1', '--role sync', '--partitions 1',
                              '--partitions 1 --tab a')):
        lock = f'elect jobs/{i} {more} --stop-timeout 1m'
        stopped = sh.start(
            lock, f"trap 'exit 0' TERM; {write} note {i}; sleep 600 & wait")
        sh.noted(str(i))
        stopped.signal(signal.SIGTERM)
        stopped.ended()
        for what, script, code in (
                ('after a signal', EXIT_WITH_STATE, 7),
                ('after a failure', EXIT_WITH_STATE, 7),
                ('it finishes', write + 'true', 0),
                ('after a success', 'test ! -s "$BATON_STATE_FILE"', 0),
                ('it saves and finishes', SAVE + 'true', 0),
                ('after a save', EXIT_WITH_STATE, 7)):
            command = sh.start(lock, script)
            equal(f'{lock}: {what}', command.ended(), code)
            assert 'lost' not in command.said(), command.said()


if __name__ == '__main__':
    run([held_differs_from_unreachable, another_machine_gets_its_turn,
         a_slow_stop_keeps_the_state,
         progress_outlasts_a_crash_and_the_value_does_not,
         a_failing_partition_is_retried_and_shown,
         the_successor_of_a_slot_outwaits_a_slow_stop,
         a_refused_yield_keeps_the_state,
         a_long_state_is_reported_and_spoils_no_other,
         an_emptied_file_erases_the_progress, a_former_holder_leaves_no_state,
         a_kill_at_a_hand_off_is_explained,
         a_lock_in_a_partition_saves_nothing,
         a_last_state_without_space_is_reported,
         only_unfinished_work_is_resumed,
         a_killed_waiter_passes_the_state_on])
