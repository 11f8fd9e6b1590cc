"""Pools of workers, features and the cluster's limits, by the command line."""
import hashlib
import json
import os
import signal

from lab import Relay, equal, run, until

GROUP = 'jobs/video'
# The kernel releases a lock when its process ends, in any way. So a command
# that finds its slot's file locked has a rival that still runs.
WORK = '''
exec 9> "$0/slot-$BATON_SLOT"
flock -n 9 && rival=no || rival=yes
echo "$1 $BATON_SLOT $BATON_EPOCH $BATON_SCOPE $$ $rival" >> "$0/starts"
exec sleep 600
'''


class Pool:
    """Workers of `baton elect --slots`, and what their commands recorded."""

    def __init__(self, lab, cluster, slots, **policy):
        self.lab = lab
        self.cluster = cluster
        self.slots = slots
        self.workers = {}
        self.file = os.path.join(lab.folder, 'starts')
        open(self.file, 'w', encoding='ascii').close()
        lab.baton(cluster, 'policy', 'set', 'jobs', '-',
                  stdin=json.dumps(dict(policy, holder_grace_ms=100)))

    def add(self, name, *more):
        self.workers[name] = self.lab.background(
            self.cluster, 'elect', GROUP, '--slots', self.slots, '--tab', name,
            '--ttl', '3s', *more, '--', 'sh', '-c', WORK, self.lab.folder,
            name).process

    def starts(self):
        """Returns all starts so far, after checking the pool's promises."""
        keys = ('name', 'slot', 'epoch', 'scope', 'pid', 'rival')
        with open(self.file, encoding='ascii') as file:
            starts = [dict(zip(keys, line.split())) for line in file]
        epochs = {str(slot): 0 for slot in range(self.slots)}
        for one in starts:
            equal('a rival in the slot of %r' % one, one['rival'], 'no')
            assert int(one['epoch']) > epochs[one['slot']], starts
            epochs[one['slot']] = int(one['epoch'])
        return starts

    def full(self, starts_n):
        """Waits for that many starts. Returns the running ones by slot."""
        until('%d starts' % starts_n, lambda: len(self.starts()) >= starts_n)
        starts = self.starts()
        equal('starts', len(starts), starts_n)
        last = {one['slot']: one for one in starts}
        running = [last[str(slot)] for slot in range(self.slots)]
        assert all(os.path.exists('/proc/' + one['pid']) for one in running)
        return running

    def contenders(self):
        return [one for one in self.lab.sessions(self.cluster, 'jobs')
                if one['device'] == 'slot' and one['state'] == 'attached']

    def await_waiting(self, waiting):
        """A holder has one session in the slots, another worker one in each."""
        until('%d wait' % waiting, lambda: len(self.contenders())
              == self.slots * (1 + waiting))


def seven_workers_share_three_slots(lab):
    cluster = lab.cluster()
    pool = Pool(lab, cluster, 3)
    for at in range(7):
        pool.add('w%d' % at)
    running = pool.full(3)
    pool.await_waiting(4)
    listed = lab.baton(cluster, 'slots', GROUP, '--slots', 4)
    equal('listed', [(one['scope'], one['epoch']) for one in listed[:3]],
          [(one['scope'], one['epoch']) for one in running])
    equal('an empty slot', listed[3]['worker'], '')
    digest = hashlib.sha256(b'video/slots/2').hexdigest()[:32]
    equal('the scope that relays use', running[2]['scope'],
          'jobs/#slot-%s/slot' % digest)

    pool.workers[running[0]['name']].kill()
    pool.workers[running[1]['name']].signal(signal.SIGSTOP)
    after = pool.full(5)
    equal('the third holder', after[2], running[2])
    lab.baton(cluster, 'verify', running[0]['scope'], running[0]['epoch'],
              code=4)
    os.kill(int(after[2]['pid']), signal.SIGKILL)
    equal('exit code', pool.workers[after[2]['name']].ended(), 137)
    running = pool.full(6)
    before = pool.starts()
    lab.baton(cluster, 'resign', running[0]['scope'], running[0]['epoch'])
    pool.workers[running[0]['name']].ended()
    # A resignation doesn't wait for the command, so its lock says nothing.
    last, = set(pool.workers) - {one['name'] for one in before}
    holder = lab.baton(cluster, 'slots', GROUP, '--slots', 1)['worker']
    equal('after a resignation', holder.split('@')[0], last)


def a_better_worker_replaces_one_holder(lab):
    cluster = lab.cluster(1)
    pool = Pool(lab, cluster, 3, min_tenure_ms=100,
                feature_weights={'gpu': 500})
    for name in 'abc':
        pool.add(name)
    pool.full(3)
    pool.add('fast', '--feature', 'gpu', '--feature', 'ssd')
    running = pool.full(4)
    pool.await_waiting(0)
    equal('holders', pool.full(4), running)
    until('the replaced one has left', lambda: len(
        lab.sessions(cluster, GROUP)) == 3)
    features = {one['tab']: one['features']
                for one in lab.sessions(cluster, GROUP)}
    equal('features', features['fast'], ['gpu', 'ssd'])


def a_worker_contends_again_after_its_lease(lab):
    cluster = lab.cluster(1)
    pool = Pool(lab, cluster, 1)
    pool.add('first')
    pool.full(1)
    pool.add('second')
    pool.await_waiting(1)
    pool.workers['second'].signal(signal.SIGSTOP)
    pool.await_waiting(0)
    pool.workers['first'].signal(signal.SIGTERM)
    pool.workers['second'].signal(signal.SIGCONT)
    equal('holder', pool.full(2)[0]['name'], 'second')
    lab.baton(cluster, 'forget', GROUP)
    assert pool.workers['second'].ended() in (128 + signal.SIGTERM,
                                              128 + signal.SIGKILL)


def features_are_shown(lab):
    cluster = lab.cluster(1)
    lab.session(cluster, 'acme/alice', 'desk', 'a', '--feature', 'print',
                '--feature=scan')
    assert 'print,scan' in lab.plain(cluster, 'sessions')[0]
    for words, *wrong in (('letters', '--feature', 'a b'),
                          ('differ', '--feature', 'a', '--feature', 'a'),
                          ('16 times', *['--feature', 'a'] * 17),
                          ('from 1', '--slots', 0),
                          ('1 to 256', '--slots', 257),
                          ('--slots N is missing', '--pool', 'x'),
                          ("pool's name", '--slots', 1, '--pool', '')):
        said = lab.baton(cluster, 'elect', GROUP, *wrong, '--', 'true', code=1)
        assert words in said, said


def limits_are_shown_and_changed(lab):
    cluster = lab.cluster(1)
    # The default rises with the log's first command of version 9.
    lab.baton(cluster, 'policy', 'set', 'acme', '-', stdin='{}')
    first = lab.baton(cluster, 'limits')
    equal('at first', first['shared_bytes_max'], 1280 << 20)
    lab.baton(cluster, 'limits', 'set', 'sessions_max=2',
              'shared_bytes_max=1MiB')
    refusal = lab.baton(cluster, 'limits', 'set', 'sessions_max=5',
                        'shared_bytes_max=3GiB', code=4)
    assert 'shared_bytes_max' in refusal['message'], refusal
    equal('after a refusal', lab.baton(cluster, 'limits'),
          dict(first, sessions_max=2, shared_bytes_max=1 << 20))
    refusal = lab.baton(cluster, 'elect', GROUP, '--slots', 3, '--', 'true',
                        code=4)
    assert 'sessions_max' in refusal['message'], refusal
    for wrong in ('sessions_max=0', 'sessions_max=1KiB', 'sessions=1', 'set'):
        lab.baton(cluster, 'limits', 'set', wrong, code=1)

    relay = Relay(cluster)
    relay.command('set_limits', {'leases_max': 1})
    lab.baton(cluster, 'state', 'set', GROUP, 'key', 1, code=4)
    lab.baton(cluster, 'limits', 'set', 'leases_max=%d' % 2**40, code=4)
    lab.baton(cluster, 'limits', 'set', 'leases_max=10')
    lab.baton(cluster, 'state', 'set', GROUP, 'key', 1)


run([seven_workers_share_three_slots, a_better_worker_replaces_one_holder,
     a_worker_contends_again_after_its_lease, features_are_shown,
     limits_are_shown_and_changed])
