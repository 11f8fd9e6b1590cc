"""The programs of earlier releases, built from the repository's history and
kept in the user's cache. As a program, it builds them all."""
import fcntl
import os
import platform
import shutil
import subprocess
import sys

import wire
from lab import Skip

sys.path.append(os.path.join(wire.ROOT, 'site_scons'))
from catalog import CACHE  # noqa: E402

# The commit of each release that must keep working.
COMMITS = {'0.1.0': 'd8ca49f', '0.3.0': 'def7b1d', '0.4.0': 'e231f8b7',
           '0.5.0': 'ac6df19c'}
FIRST, *_, LAST = COMMITS
PROGRAMS = ('batond', 'baton', 'baton-relay')
# The releases were built with GCC 12, whose `= {0}` cleared whole unions.
AS_RELEASED = '-fzero-init-padding-bits=all'


def must(command, **options):
    made = subprocess.run(command, capture_output=True, check=False, **options)
    assert made.returncode == 0, '%s: %s' % (
        ' '.join(command), made.stderr.decode('utf-8', 'replace')[-2000:])
    return made.stdout


def has_commit(commit):
    return shutil.which('git') is not None and subprocess.run(
        ['git', 'cat-file', '-e', commit + '^{commit}'], cwd=wire.ROOT,
        capture_output=True, check=False).returncode == 0


def unpack(commit: str, folder: str, *paths: str) -> None:
    must(['tar', '-x', '-C', folder],
         input=must(['git', 'archive', commit, *paths], cwd=wire.ROOT))


def commit_of(version: str) -> str:
    """Skips the test if the history lacks the release."""
    commit = COMMITS[version]
    if not has_commit(commit):
        raise Skip('this copy lacks commit %s, release %s: '
                   'git fetch --unshallow' % (commit, version))
    return commit


def build(commit, folder, optimized):
    source = folder + '-source'
    shutil.rmtree(source, ignore_errors=True)
    os.makedirs(os.path.join(source, 'kept'))
    unpack(commit, source)
    # On Debian 12, ./dev has put these sources there.
    os.mkdir(source + '/build')
    os.symlink(wire.ROOT + '/build/llhttp', source + '/build/llhttp')
    command = 'cli' if os.path.isdir(source + '/cli') else 'client'
    paths = ['build/release/%s/%s' % pair
             for pair in zip(('node', command, 'relay'), PROGRAMS)]
    # Without optimization it builds in a third of the time. A newer compiler's
    # warnings mustn't fail a source that can't change.
    options, flags = [], '-w' if optimized else '-O0 -g0 -w'
    if command == 'cli' and not optimized:
        # Since 0.4.0, a variant does both, and links faster.
        options, flags = ['quick=1'], ''
        paths = [path.replace('release', 'quick') for path in paths]
    must(['scons', '-Q', *options, *paths], cwd=source,
         env=dict(os.environ, CFLAGS=flags + ' ' + AS_RELEASED))
    for name, path in zip(PROGRAMS, paths):
        os.rename(os.path.join(source, path), os.path.join(source, 'kept', name))
    shutil.rmtree(folder, ignore_errors=True)
    os.rename(os.path.join(source, 'kept'), folder)
    shutil.rmtree(source)


def programs(version, optimized=False):
    """Returns the folder with the release's programs. Skips the test if the
    history lacks the release."""
    commit = COMMITS[version]
    # The programs need the shared libraries of the system that built them.
    system = '-'.join((platform.machine(), *platform.libc_ver()))
    folder = os.path.join(CACHE, 'released', system,
                          commit + ('-optimized' if optimized else ''))
    os.makedirs(os.path.dirname(folder), exist_ok=True)
    with open(folder + '.lock', 'w', encoding='utf-8') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not all(os.path.exists(os.path.join(folder, name))
                   for name in PROGRAMS):
            build(commit_of(version), folder, optimized)
    return folder


def library(version: str) -> str:
    """Returns the folder with the release's library for pages."""
    folder = os.path.join(wire.ROOT, 'build', 'released', 'web-' + version)
    os.makedirs(os.path.dirname(folder), exist_ok=True)
    with open(folder + '.lock', 'w', encoding='utf-8') as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not os.path.exists(folder):
            must(['node', 'web/released/archive.mjs', 'unpack', version,
                  folder + '.new'], cwd=wire.ROOT)
            os.rename(folder + '.new', folder)
    return folder


if __name__ == '__main__':
    for each in COMMITS:
        if has_commit(COMMITS[each]):
            programs(each)
