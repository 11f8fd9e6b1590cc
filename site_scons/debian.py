"""Makes Debian's packages of installed files, with debhelper and the rules in
deploy/debian/. It compiles nothing."""
import email.utils
import glob
import os
import platform
import shutil
import subprocess
import tempfile

import version
from catalog import ROOT

RULES = 'deploy/debian'

CHANGELOG = '''baton (%s) %s; urgency=medium

  * Build %s.
  * CHANGELOG.md in the package baton lists the changes.

 -- %s  %s
'''


def package_version() -> str:
    """Rises with each commit and each release of Debian, so that apt takes a
    later build as an upgrade."""
    debian = '+deb' + platform.freedesktop_os_release().get('VERSION_ID', '')
    if version.commit_time() is None:
        return version.VERSION + debian
    return '%s+git%s.%s' % (version.VERSION, version.time_text('%Y%m%d%H%M%S'),
                            version.build().replace('-', '.') + debian)


def write_changelog(folder: str, number: str) -> None:
    with open(folder + '/control', encoding='utf-8') as file:
        maintainer = email.message_from_file(file)['Maintainer']
    suite = platform.freedesktop_os_release().get('VERSION_CODENAME', 'unstable')
    with open(folder + '/changelog', 'w', encoding='utf-8') as file:
        file.write(CHANGELOG % (number, suite, version.build(), maintainer,
                                email.utils.formatdate(version.source_time())
                                .replace('-0000', '+0000')))


def make(files: list[str], stage: str, out: str, number: str) -> None:
    """Packs `files`, which lie under `stage` as they will under /. Afterwards,
    the folder `out` has these packages and no others."""
    shutil.rmtree(out, ignore_errors=True)
    os.makedirs(out + '/debug')
    with tempfile.TemporaryDirectory(dir=out) as folder:
        source = folder + '/baton'
        shutil.copytree(os.path.join(ROOT, RULES), source + '/debian')
        write_changelog(source + '/debian', number)
        for path in files:
            copy = os.path.join(source, 'stage', os.path.relpath(path, stage))
            os.makedirs(os.path.dirname(copy), exist_ok=True)
            shutil.copy(path, copy, follow_symlinks=False)
        made = subprocess.run(
            ['make', '--file', 'debian/rules', 'binary'], cwd=source, text=True,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False,
            env={'PATH': os.environ['PATH'], 'DEB_RULES_REQUIRES_ROOT': 'no',
                 'SOURCE_DATE_EPOCH': str(version.source_time())})
        if made.returncode != 0:
            raise OSError('debhelper failed:\n' + made.stdout)
        for path in glob.glob(folder + '/*.deb'):
            shutil.move(path, out + '/debug' if '-dbgsym_' in path else out)
