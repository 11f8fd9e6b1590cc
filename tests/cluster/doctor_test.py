"""batond doctor tells sound, damaged, empty and foreign directories apart, and
changes none. Every released format can be recovered."""
import ctypes
import os
import pathlib
import resource
import shutil
import stat
import tarfile
import tempfile

import wire
from format_test import RELEASED
from lab import Relay, Skip, equal, no_larger_files, run
from offline import batond, content, recover, says
from small_machine_test import SMALL, SMALL_MIB, limited

# The archives may be from a machine with a later clock.
ANY_CLOCK = ('--yes', '--above', 1000)


def doctor(folder, code, *words):
    before = content(folder)
    says(batond('doctor', folder, code=code), *words)
    equal('its files', content(folder), before)


def unpack(name, node):
    with tarfile.open(os.path.join(wire.ROOT, 'tests/cluster/data',
                                   name + '.tar.xz')) as archive:
        archive.extractall(node.folder)


def released_formats(lab):
    for name in RELEASED:
        cluster = lab.cluster(size=1, start=False)
        node = cluster.nodes[1]
        unpack(name, node)
        doctor(node.data, 0, name.replace('-', ' '), 'node 1 of cluster',
               'voters 1', 'verdict sound')
        recover(node, *ANY_CLOCK)
        cluster.start()
        equal('sessions of ' + name, len(lab.sessions(cluster, 'acme')), 10)


def change(path, how):
    with open(path, 'rb') as file:
        data = file.read()
    os.unlink(path)
    if how is not None:
        with open(path, 'wb') as file:
            file.write(how(data))


def damage_is_named(lab):
    cluster = lab.cluster(size=1, start=False, reserve_mb=0)
    node = cluster.nodes[1].start(limits=no_larger_files(1 << 20))
    client = Relay(cluster, ttl_ms=600000)
    client.open('acme/alice/laptop', 'one')
    client.close()
    says(batond('doctor', node.data, code=4), 'in use',
         'process %d' % node.process.pid)
    node.kill()
    doctor(node.data, 0, '1 sessions', 'voters 1')
    says(batond('doctor', node.data, '--cluster', 'lab'), 'generation 0')
    says(batond('doctor', node.data, '--cluster', 'shop', code=1),
         'another cluster')
    image = node.data + '.image'
    os.rename(node.data, image)
    for name, how, words in (
            ('identity', None, 'identity file is missing'),
            ('identity', lambda data: data.replace(b'node 1', b'node 2'),
             'identity file is damaged'),
            ('data.mdb', None, 'missing or empty'),
            ('data.mdb', lambda data: bytes(len(data)), 'damaged'),
            ('data.mdb', lambda data: data[:8192], 'damaged'),
            ('data.mdb', lambda data: data[:8192] + b'\xa5' * len(data),
             'damaged'),
            ('journal', None, 'journal is missing'),
            ('journal', lambda data: bytes(1 << 16), 'older copy')):
        shutil.copytree(image, node.data,
                        ignore=shutil.ignore_patterns('*.sock', 'reserve'))
        change(os.path.join(node.data, name), how)
        doctor(node.data, 1, words, 'verdict damaged', 'recovery.md')
        before = content(node.data, without=['lock'])
        recover(node, '--yes', code=1)
        equal('its files', content(node.data, without=['lock']), before)
        shutil.rmtree(node.data)


def a_damaged_history_allows_recovery(lab):
    cluster = lab.cluster(size=1)
    node = cluster.nodes[1]
    client = Relay(cluster, ttl_ms=600000)
    client.open('acme/alice/laptop', 'needle')
    client.close()
    lab.baton(cluster, 'limits', 'set', 'sessions_max=5000')
    node.kill()
    cluster.start()  # moves the journal's events to the database
    node.kill()
    tab_of_event = b'\x3a\x06needle'
    change(os.path.join(node.data, 'data.mdb'),
           lambda data: data.replace(tab_of_event, b'\x3a\x06noodle'))
    doctor(node.data, 1, "history can't be read", 'recover works without')
    says(recover(node, '--yes'), '1 sessions', 'stored ones are damaged')
    doctor(node.data, 0, '1 sessions', '0 held batons')


def directories_without_data(lab):
    cluster = lab.cluster(size=1, start=False, join=1)
    node = cluster.nodes[1]
    batond('doctor', code=2)
    says(batond('doctor', node.data, code=3), 'no such directory')
    os.mkdir(node.data)
    doctor(node.data, 3, 'empty')
    says(recover(node, '--yes', code=1), 'has no data')
    node.start().status()
    node.kill()
    doctor(node.data, 3, 'waited to found or join')
    foreign = os.path.join(lab.folder, 'foreign')
    os.mkdir(foreign)
    with open(os.path.join(foreign, 'PG_VERSION'), 'w', encoding='utf-8'):
        pass
    doctor(foreign, 3, "not a node's directory", 'PG_VERSION')
    node.settings['data'] = foreign
    recover(node, '--yes', code=1)
    equal('its files', os.listdir(foreign), ['PG_VERSION'])


def on_a_small_machine(lab):
    limit = limited(resource.RLIMIT_AS, SMALL_MIB)
    node = lab.cluster(size=1, start=False, **SMALL).nodes[1]
    unpack('format-3', node)
    says(batond('doctor', node.data, preexec_fn=limit), '50 sessions')
    recover(node, *ANY_CLOCK, preexec_fn=limit)


def without_privilege():
    """Makes root obey the modes of files, from the next program on."""
    pr_capbset_drop, cap_dac_override = 24, 1
    ctypes.CDLL(None).prctl(pr_capbset_drop, cap_dac_override, 0, 0, 0)


def files_of_others(lab):
    cluster = lab.cluster(size=1, start=False)
    node = cluster.nodes[1]
    unpack('format-3', node)
    os.chmod(os.path.join(node.data, 'data.mdb'), 0o400)
    says(batond('doctor', node.data, preexec_fn=without_privilege),
         '50 sessions')

    service = 65534
    try:
        os.chown(node.data, service, service)
    except OSError as error:
        raise Skip('only root can give files away') from error
    doctor(node.data, 1, 'chown -R %d' % service)
    for name in os.listdir(node.data):
        os.chown(os.path.join(node.data, name), service, service)
    # The runner gives each test a private folder for temporary files.
    for folder in (tempfile.gettempdir(), lab.folder, node.folder):
        os.chmod(folder, os.stat(folder).st_mode | stat.S_IXOTH)
    if not all(folder.stat().st_mode & stat.S_IXOTH
               for folder in pathlib.Path(node.data).parents):
        raise Skip("other users can't enter the folder for temporary files")
    # The check for leaks can't inspect a process that changed its user.
    recover(node, *ANY_CLOCK, env={'ASAN_OPTIONS': 'detect_leaks=0'})
    equal('owners', {entry.stat().st_uid for entry in os.scandir(node.data)},
          {service})


if __name__ == '__main__':
    run([released_formats, damage_is_named, a_damaged_history_allows_recovery,
         directories_without_data, on_a_small_machine, files_of_others])
