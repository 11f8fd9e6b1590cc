"""The programs of the last release, built from the repository's history and
kept in build/."""
import fcntl
import os
import shutil
import subprocess

import wire
from lab import Skip

VERSION = '0.1.0'
COMMIT = 'd8ca49f'
# Where that commit builds each program.
PROGRAMS = {'batond': 'build/release/node/batond',
            'baton': 'build/release/client/baton',
            'baton-relay': 'build/release/relay/baton-relay'}
FOLDER = os.path.join(wire.ROOT, 'build', 'released', COMMIT)


def must(command, **options):
    made = subprocess.run(command, capture_output=True, check=False, **options)
    assert made.returncode == 0, '%s: %s' % (
        ' '.join(command), made.stderr.decode('utf-8', 'replace')[-2000:])
    return made.stdout


def has_commit():
    return shutil.which('git') is not None and subprocess.run(
        ['git', 'cat-file', '-e', COMMIT + '^{commit}'], cwd=wire.ROOT,
        capture_output=True, check=False).returncode == 0


def build():
    source = FOLDER + '-source'
    shutil.rmtree(source, ignore_errors=True)
    os.makedirs(os.path.join(source, 'kept'))
    must(['tar', '-x', '-C', source],
         input=must(['git', 'archive', COMMIT], cwd=wire.ROOT))
    # Without optimization it builds in a third of the time. A newer compiler's
    # warnings mustn't fail a source that can't change.
    must(['scons', '-Q'] + list(PROGRAMS.values()), cwd=source,
         env=dict(os.environ, CFLAGS='-O0 -g0 -w'))
    for name, path in PROGRAMS.items():
        os.rename(os.path.join(source, path), os.path.join(source, 'kept', name))
    shutil.rmtree(FOLDER, ignore_errors=True)
    os.rename(os.path.join(source, 'kept'), FOLDER)
    shutil.rmtree(source)


def programs():
    """Returns the folder with the release's programs. Skips the test if the
    history lacks the release."""
    os.makedirs(os.path.dirname(FOLDER), exist_ok=True)
    with open(FOLDER + '.lock', 'w', encoding='utf-8') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not all(os.path.exists(os.path.join(FOLDER, name))
                   for name in PROGRAMS):
            if not has_commit():
                raise Skip('this copy lacks commit %s, release %s: '
                           'git fetch --unshallow' % (COMMIT, VERSION))
            build()
    return FOLDER
