"""The release's number, and the commit that a build is made of."""
import functools
import glob
import hashlib
import os
import subprocess
import tempfile
import time

from catalog import ROOT, USES

# Raise it with each release. The test check/version names the files that must
# repeat it.
VERSION = '0.6.0'

# As in host/version.c.
SECTION = '.baton_build'
SECTION_BYTES = 64


def git(*arguments: str) -> str | None:
    """Returns None if these sources aren't a repository of their own."""
    if not os.path.exists(os.path.join(ROOT, '.git')):
        return None
    try:
        # The options are for `sudo scons install` in a user's clone.
        return subprocess.run(
            ['git', '-c', 'safe.directory=' + ROOT, '--no-optional-locks',
             *arguments], cwd=ROOT, capture_output=True, text=True,
            check=True).stdout.strip()
    except (OSError, subprocess.CalledProcessError):
        return None


def sources_of(folders: list[str]) -> list[str]:
    """Returns the C files and those that C is generated from, relative to the
    root."""
    return sorted(os.path.relpath(path, ROOT) for folder in folders
                  for kind in ('*.c', '*.h', '*.proto', 'openapi.json')
                  for path in glob.glob('%s/%s/**/%s' % (ROOT, folder, kind),
                                        recursive=True))


def hash_of(paths: list[str]) -> str:
    """Hashes the files' text alone, so that all machines agree."""
    sums = hashlib.sha256()
    for path in paths:
        with open(os.path.join(ROOT, path), 'rb') as file:
            sums.update(hashlib.sha256(file.read()).digest())
    return sums.hexdigest()[:12]


@functools.cache
def build() -> str:
    """The word that --version prints (host/version.h)."""
    commit = git('rev-parse', 'HEAD')
    if commit is None:
        return 'source-' + hash_of(sources_of(
            [folder for folder in USES if folder != 'tests']))
    changed = git('status', '--porcelain', '--untracked-files=no')
    return commit[:12] + ('-dirty' if changed else '')


@functools.cache
def commit_time() -> int | None:
    seconds = git('log', '-1', '--no-show-signature', '--format=%ct')
    return int(seconds) if seconds else None


def source_time() -> int:
    """The date in man pages and packages. It doesn't depend on the day of the
    build."""
    return commit_time() or int(os.path.getmtime(
        os.path.join(ROOT, 'CHANGELOG.md')))


def time_text(form: str) -> str:
    return time.strftime(form, time.gmtime(source_time()))


def stamp(program: str, copy: str, word: str,
          objcopy: str = 'objcopy', stamps_n: int = 1) -> None:
    """Copies a program, with `word` as its build. `objcopy` may have
    options. A file of several programs has a stamp for each."""
    assert len(word) < SECTION_BYTES
    with tempfile.NamedTemporaryFile() as section:
        section.write(word.encode().ljust(SECTION_BYTES, b'\0') * stamps_n)
        section.flush()
        subprocess.run([*objcopy.split(), '--update-section',
                        SECTION + '=' + section.name, program, copy],
                       check=True)
