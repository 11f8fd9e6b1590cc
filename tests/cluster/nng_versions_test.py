"""The programs work with other versions of NNG than they were built with, as
after an upgrade of the library. `./dev test` fetches these into build/nng/
(dev.d/nng.sh). NNG_FOLDER names a folder with one more libnng.so.1."""
import glob
import os
import shlex
import subprocess

import wire
from authority import Authority
from lab import BIN, Skip, clean_environment, equal, run, until

FETCHED = os.path.join(wire.ROOT, 'build', 'nng')
OPENS = 3000


def programs_with(lab, library):
    """Returns a folder with `batond` and `baton` that load this library, and
    the libc beside it if there is one."""
    libraries = os.path.dirname(library)
    loaders = glob.glob(os.path.join(libraries, 'ld-linux*'))
    prefix = ([loaders[0], '--library-path', libraries] if loaders
              else ['env', 'LD_LIBRARY_PATH=' + libraries])
    folder = os.path.join(lab.folder, 'bin')
    os.mkdir(folder)
    for name in ('batond', 'baton'):
        path = os.path.join(folder, name)
        with open(path, 'w', encoding='utf-8') as file:
            file.write('#!/bin/sh\nexec %s "$@"\n' % shlex.join(
                prefix + [os.path.abspath(os.path.join(BIN, name))]))
        os.chmod(path, 0o755)
    return folder


def baton(programs, cluster, *arguments):
    made = subprocess.run(
        [os.path.join(programs, 'baton'), '--endpoints', cluster.endpoints(),
         *arguments], env=clean_environment(), capture_output=True, text=True,
        timeout=60, check=False)
    equal('exit code: ' + made.stderr, made.returncode, 0)
    return made.stdout


def serve(lab, programs, library, tls):
    """Peers check each frame's sum, so they would refuse a lost or repeated
    byte. A killed node's connections must end."""
    cluster = lab.cluster(start=False)
    for node in cluster:
        node.programs = programs
        node.start(**tls)
    leader = cluster.leader()
    with open('/proc/%d/maps' % leader.process.pid, encoding='utf-8') as file:
        assert os.path.realpath(library) in file.read(), 'another NNG is used'
    flags = [word for name, value in tls.items()
             for word in ('--' + name.replace('_', '-'), value)]
    baton(programs, cluster, *flags, 'bench', 'churn', '--total', str(OPENS))
    until('the client is gone', lambda: all(
        node.metrics()['baton_connections'] == 0 for node in cluster))
    leader.kill()
    cluster.leader()
    assert 'led' in baton(programs, cluster, *flags, 'elect', 'jobs/report',
                          '--', 'echo', 'led')
    for node in cluster:
        assert '_refused ' not in node.said(), node.said()
        node.kill()


def try_version(lab, folder, lacks):
    found = folder and glob.glob(os.path.join(folder, '**', 'libnng.so.1'),
                                 recursive=True)
    if not found:
        raise Skip(lacks)
    library = os.path.abspath(found[0])
    print('    ' + os.path.basename(os.path.realpath(library)))
    programs = programs_with(lab, library)
    authority = Authority(lab.folder, 'authority')
    serve(lab, programs, library, {})
    serve(lab, programs, library, {'tls_ca': authority.certificate,
                                   'tls_cert_key': authority.issue('node')})


def debian_13(lab):
    try_version(lab, os.path.join(FETCHED, 'trixie'),
                './dev test could not fetch the NNG of Debian 13')


def debian_sid(lab):
    try_version(lab, os.path.join(FETCHED, 'sid'),
                './dev test could not fetch the NNG of Debian sid')


def conda_forge(lab):
    try_version(lab, os.path.join(FETCHED, 'conda-forge'),
                './dev test needs micromamba for the NNG of conda-forge')


def given(lab):
    try_version(lab, os.environ['NNG_FOLDER'], 'NNG_FOLDER has no libnng.so.1')


if __name__ == '__main__':
    run([debian_13, debian_sid, conda_forge]
        + ([given] if 'NNG_FOLDER' in os.environ else []))
