"""Workers that share partitions: `baton elect --partitions`, and the wire."""
import collections
import json
import os
import pathlib
import resource
import signal
import time

from lab import Relay, equal, path_of, run, until

GROUP = 'jobs/mail'
# The kernel releases a lock when its process ends, in any way. So a command
# that finds its partition's file locked has a rival that still runs.
WORK = '''
exec 9> "$0/lock-$BATON_PARTITION"
flock -n 9 && rival=no || rival=yes
echo "$1 $BATON_PARTITION $BATON_PARTITIONS $BATON_EPOCH $BATON_SCOPE $$" \\
    $rival >> "$0/starts"
exec sleep 600
'''


class Workers:
    """Workers of `baton elect`, and what their commands recorded."""

    def __init__(self, lab, cluster, n, **policy):
        self.lab = lab
        self.cluster = cluster
        self.n = n
        self.processes = {}
        self.file = os.path.join(lab.folder, 'starts')
        open(self.file, 'w', encoding='ascii').close()
        lab.baton(cluster, 'policy', 'set', 'jobs', '-',
                  stdin=json.dumps(policy))

    def add(self, name, *more):
        self.processes[name] = self.lab.background(
            self.cluster, 'elect', GROUP, '--partitions', self.n, '--tab',
            name, '--ttl', '3s', *more, '--', 'sh', '-c', WORK,
            self.lab.folder, name).process

    def starts(self):
        """Returns all starts so far, after checking the promises."""
        keys = ('name', 'partition', 'of', 'epoch', 'scope', 'pid', 'rival')
        with open(self.file, encoding='ascii') as file:
            starts = [dict(zip(keys, line.split())) for line in file]
        epochs = collections.defaultdict(int)
        for one in starts:
            equal('a rival of %r' % one, one['rival'], 'no')
            assert int(one['epoch']) >= epochs[one['partition']], starts
            epochs[one['partition']] = int(one['epoch'])
        return starts

    def running(self):
        last = {int(one['partition']): one for one in self.starts()}
        return [one for _, one in sorted(last.items())
                if os.path.exists('/proc/' + one['pid'])]

    def settled(self, after=0, **shares):
        """Waits until each worker runs its share, under epochs above `after`.
        Returns the starts by partition."""
        def found():
            running = self.running()
            names = collections.Counter(one['name'] for one in running
                                        if int(one['epoch']) > after)
            return running if names == shares else None
        return until('the shares %r' % shares, found, 30)


def moved(before, after):
    return [(old['name'], new['name']) for old, new in zip(before, after)
            if old != new]


def workers_join_and_die(lab):
    cluster = lab.cluster()
    workers = Workers(lab, cluster, 12, holder_grace_ms=100)
    workers.add('a')
    workers.add('b')
    two = workers.settled(a=6, b=6)
    watch = lab.background(cluster, 'watch', GROUP)
    watch.wait(event='leader', scope=two[5]['scope'], epoch=two[5]['epoch'])
    workers.add('c', '--weight', 2)
    three = workers.settled(a=3, b=3, c=6)
    equal('a join', sorted(moved(two, three)),
          [('a', 'c')] * 3 + [('b', 'c')] * 3)
    equal('listed', [(one['scope'], one['epoch'], one['worker'].split('@')[0])
                     for one in lab.baton(cluster, 'partitions', GROUP)],
          [(one['scope'], one['epoch'], one['name']) for one in three])
    equal('sessions', len(lab.sessions(cluster, 'jobs')), 3)
    equal('a command', (three[7]['scope'], three[7]['of']),
          ('jobs/mail/partition-7', '12'))

    workers.processes['c'].kill()
    cluster.leader().kill()
    left = workers.settled(a=6, b=6)
    lost = [at for at, one in enumerate(three) if one['name'] == 'c']
    old, new = three[lost[0]], left[lost[0]]
    equal('a loss', [at for at in range(12)
                     if three[at]['epoch'] != left[at]['epoch']], lost)
    lab.baton(cluster, 'verify', old['scope'], old['epoch'], code=4)
    lab.baton(cluster, 'verify', new['scope'], new['epoch'])
    equal('the leader', lab.baton(cluster, 'leader', new['scope'])['epoch'],
          new['epoch'])
    watch.wait(event='partition_granted', scope=new['scope'],
               epoch=new['epoch'])


def a_restart_moves_nothing(lab):
    cluster = lab.cluster(1)
    workers = Workers(lab, cluster, 6, holder_grace_ms=20000)
    workers.add('a')
    workers.add('b')
    before = workers.settled(a=3, b=3)
    for number in (signal.SIGTERM, signal.SIGKILL):
        workers.processes['b'].signal(number)
        workers.processes['b'].ended()
        workers.add('b')
        workers.settled(max(int(one['epoch']) for one in before), b=3)
        after = workers.settled(a=3, b=3)
        equal('after signal %d' % number, moved(before, after),
              [('b', 'b')] * 3)
        before = after


def successors_wait_for_a_stopped_worker(lab):
    cluster = lab.cluster(1)
    workers = Workers(lab, cluster, 4, holder_grace_ms=100, demote_for_ms=1000)
    workers.add('a')
    workers.add('b')
    first = workers.settled(a=2, b=2)
    workers.processes['a'].signal(signal.SIGSTOP)
    lab.baton(cluster, 'demote', '--reason', 'stopped',
              next(one['scope'] for one in first if one['name'] == 'a'))
    workers.settled(b=4)
    workers.processes['a'].signal(signal.SIGCONT)
    again = workers.settled(a=2, b=2)

    workers.processes['a'].signal(signal.SIGSTOP)
    lab.baton(cluster, 'forget', GROUP)
    last = workers.settled(max(int(one['epoch']) for one in again), b=4)
    os.kill(int(last[0]['pid']), signal.SIGKILL)
    equal('exit code', workers.processes['b'].ended(), 137)
    equal('commands', workers.running(), [])
    workers.processes['a'].kill()


def a_worker_needs_many_descriptors(lab):
    cluster = lab.cluster(1)
    limits = os.path.join(lab.folder, 'limits')

    def elect(hard):
        return lab.spawn('baton elect', lab.command(cluster, (
            'elect', GROUP, '--partitions', 40, '--', 'sh', '-c',
            'ulimit -n >> "$0"; exec sleep 600', limits)),
            os.path.join(lab.folder, 'elect.log'),
            limits=lambda: resource.setrlimit(resource.RLIMIT_NOFILE,
                                              (32, hard)))

    def seen():
        with open(limits, 'a+', encoding='ascii') as file:
            file.seek(0)
            return file.read().split()

    worker = elect(128)
    until('all commands run',
          lambda: len(seen()) == 40 or not worker.running())
    equal('their limits', seen(), ['32'] * 40)
    worker.signal(signal.SIGTERM)
    worker.ended()
    worker = elect(32)
    assert worker.ended() != 0
    assert 'raise the limits' in worker.said(), worker.said()


# Each command adds its worker's name to the state, when it is asked to stop.
RELAY_RACE = '''
trap 'printf %s "$1" >> "$BATON_STATE_FILE"; exit' TERM
echo "$BATON_PARTITION $1 -$(head -c 9 "$BATON_STATE_FILE")" >> "$0/states"
sleep 600 & wait
'''


def commands_hand_their_states_on(lab):
    cluster = lab.cluster(1)
    lab.baton(cluster, 'policy', 'set', 'jobs', '-',
              stdin='{"state_bytes_max": 100}')
    temporary = os.path.join(lab.folder, 'tmp')
    os.mkdir(temporary)
    starts = pathlib.Path(lab.folder, 'states')
    starts.touch()

    def add(name):
        return lab.background(
            cluster, 'elect', GROUP, '--partitions', 12, '--', 'sh', '-c',
            RELAY_RACE, lab.folder, name, env={'TMPDIR': temporary}).process

    def settled(expected):
        def last():
            states = dict(line.split(' ', 1)
                          for line in starts.read_text().splitlines())
            return collections.Counter(states.values()) == expected
        until('the states %r' % expected, last, 30)

    def stop(worker):
        worker.signal(signal.SIGTERM)
        worker.ended()

    a = add('a')
    settled({'a -': 12})
    b = add('b')
    settled({'a -': 6, 'b -a': 6})
    stop(b)
    settled({'a -': 6, 'a -ab': 6})
    for name, size, why in (('c', 101, '100'), ('d', 70000, '64 KiB')):
        large = add(name * size)
        until('it has its share',
              lambda: starts.read_text().count(' %s -' % (name * size)) == 6)
        stop(large)
        warnings = [line for line in large.said().splitlines()
                    if 'moves without its state' in line and why in line]
        equal('warnings', len(warnings), 6)
    stop(a)
    equal('files left', os.listdir(temporary), [])


def a_hundred_workers_share_4096(lab):
    cluster = lab.cluster(1)
    client = Relay(cluster)
    stream = client.stream(cluster.leader())

    def all_at_once(op, requests):
        ids = []
        for fields in requests:
            client.sequence += 1
            ids.append(stream.send(60000, command={
                'lease': client.lease, 'sequence': client.sequence,
                op: fields}))
        return [stream.next(one, 60).status for one in ids]

    def join(names):
        equal('opened', set(all_at_once('open_session', [
            dict(path=path_of(GROUP), tab=name, secret=os.urandom(16),
                 partitions=4096, weight=1) for name in names])), {'OK'})

    def workers():
        rows, cursor = [], 0
        while cursor or not rows:
            page = client.ask(each=15, get_sessions={
                'namespace': 'jobs', 'group': 'mail',
                'cursor': cursor}).sessions
            rows, cursor = rows + page.sessions, page.next
        return rows

    def holders_when_settled():
        """Yields what is asked for; then returns None."""
        rows = workers()
        asked = [dict(scope=path_of('%s/partition-%d' % (GROUP, h.partition)),
                      session=row.session, epoch=h.epoch, state=b'offset')
                 for row in rows for h in row.held if h.yield_ms]
        all_at_once('yield', asked)
        holders = {h.partition: row.tab for row in rows for h in row.held}
        fair = all(abs(len(row.held) - 4096 / len(rows)) < 1 for row in rows)
        return holders if fair and not asked and len(holders) == 4096 else None

    join(['w%d' % at for at in range(100)])
    before = until('100 shares', holders_when_settled, 60)
    began = time.monotonic()
    join(['newcomer'])
    after = until('101 shares', holders_when_settled)
    print('    a join settled in %.2f s' % (time.monotonic() - began))
    equal('moves', [after[at] for at in before if before[at] != after[at]],
          ['newcomer'] * 40)
    equal('listed', len(lab.baton(cluster, 'partitions', GROUP)), 4096)


def wrong_workers_are_refused(lab):
    cluster = lab.cluster(1, start=False)
    node = cluster.nodes[1].start(compatible_with='0.3.0')
    elect = ('elect', GROUP, '--partitions', 4, '--', 'true')
    cluster.leader()
    assert 'upgrading' in lab.baton(cluster, *elect, code=4)['message']
    node.kill()
    node.start()
    cluster.leader()
    lab.baton(cluster, 'partitions', GROUP, code=2)
    Relay(cluster).open(GROUP, 'other', partitions=8, weight=1)
    assert 'share 8' in lab.baton(cluster, *elect, code=4)['message']
    for words, *wrong in (('1 to 4096', '--partitions', 4097),
                          ('1 to 1000', '--partitions', 1, '--weight', 1001),
                          ('needs --partitions', '--weight', 2),
                          ('no --slots', '--partitions', 1, '--slots', 1)):
        said = lab.baton(cluster, 'elect', GROUP, *wrong, '--', 'true', code=1)
        assert words in said, said


run([workers_join_and_die, a_restart_moves_nothing,
     successors_wait_for_a_stopped_worker, a_worker_needs_many_descriptors,
     commands_hand_their_states_on, a_hundred_workers_share_4096,
     wrong_workers_are_refused])
