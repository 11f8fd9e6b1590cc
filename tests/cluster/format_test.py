"""Data directories of each released format open, with all that is in them, and go on after a crash and an orderly stop."""
import os
import shutil
import signal
import tarfile

import wire
from lab import Relay, equal, run
from offline import restore

# A node's data after kill -9, with ten sessions on a lease of 10 minutes, and the commit whose batond wrote it.
RELEASED = {'format-1': 'd8ca49f', 'format-2': 'fc54426', 'format-3': '2cc451d'}
# The same with a key. Its archive also has that key, and a snapshot.
ENCRYPTED = {'format-5': '37d60ad1'}


def tabs(lab, cluster):
    return {one['tab'] for one in lab.sessions(cluster, 'acme')}


def released_formats_open(lab):
    for name, commit in {**RELEASED, **ENCRYPTED}.items():
        cluster = lab.cluster(size=1, start=False)
        node = cluster.nodes[1]
        with tarfile.open(os.path.join(wire.ROOT, 'tests/cluster/data',
                                       name + '.tar.xz')) as archive:
            archive.extractall(os.path.dirname(node.data))
        if name in ENCRYPTED:
            node.settings['data-key-file'] = os.path.join(node.folder, 'key')
        cluster.start()
        there = {'needle-%d' % at for at in range(10)}
        equal('of ' + commit, tabs(lab, cluster), there)
        client = Relay(cluster, ttl_ms=600000)
        for number, how in enumerate((signal.SIGKILL, signal.SIGTERM,
                                      signal.SIGKILL)):
            client.open('acme/alice/laptop', 'new-%d' % number)
            there.add('new-%d' % number)
            node.signal(how)
            node.process.ended()
            cluster.start()
            equal('after signal %d' % how, tabs(lab, cluster), there)
        client.close()
        if name in ENCRYPTED:
            node.kill()
            shutil.rmtree(node.data)
            restore(node, os.path.join(node.folder, 'snapshot'), '--yes',
                    '--above', 1000)  # its clock may have been later than ours
            equal('restored', len(tabs(lab, cluster.start())), 10)


if __name__ == '__main__':
    run([released_formats_open])
