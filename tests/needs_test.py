"""How ./dev handles missing packages, with stubs for all tools. It installs
them or prints the command for that."""
import os
import re
import shutil
import subprocess
import sys
import tempfile

from cases import must, run_in_folders

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
# The programs that ./dev uses so far and every Debian has.
PLAIN = ('awk', 'bash', 'cat', 'chmod', 'dirname', 'env', 'find', 'grep',
         'mkdir', 'realpath', 'rm', 'sed', 'tr', 'touch')
NOBODY = 65534
NO_PACKAGE = 'exit 1'
NO_NETWORK = 'echo "could not connect" >&2; exit 100'
ALL_PACKAGES = '''shift 3; for name; do echo "<$name installed>"; done'''
# A minimal npm: it installs a Node.js into the folder of --prefix.
NPM = '''
if [ "$1" = install ]; then
    mkdir -p "$3/node_modules/.bin"
    printf '#!/bin/sh\\necho v26.1.0\\n' >"$3/node_modules/.bin/node"
    chmod +x "$3/node_modules/.bin/node"
fi
echo "npm $*"'''


def dev(folder, stubs, *arguments, user=None):
    """Runs ./dev in a separate folder, with a PATH of stubs and basic
    programs. Returns (exit code, output)."""
    programs = os.path.join(folder, 'programs')
    os.makedirs(programs, exist_ok=True)
    for name in PLAIN:
        if not os.path.exists(os.path.join(programs, name)):
            os.symlink(shutil.which(name), os.path.join(programs, name))
    for name, text in stubs.items():
        with open(os.path.join(programs, name), 'w', encoding='ascii') as file:
            file.write('#!/bin/sh\n%s\n' % text)
        os.chmod(file.name, 0o755)
    shutil.copy(os.path.join(ROOT, 'dev'), folder)
    shutil.copytree(os.path.join(ROOT, 'dev.d'), os.path.join(folder, 'dev.d'),
                    dirs_exist_ok=True)
    os.chmod(folder, 0o755)
    made = subprocess.run(
        [os.path.join(folder, 'dev')] + list(arguments), user=user,
        env={'PATH': programs, 'HOME': folder}, stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        timeout=300, check=False)
    return made.returncode, made.stdout


def refused(folder, stubs, command, *arguments, user=None):
    """Expects a failure whose last line has the command to run."""
    code, said = dev(folder, stubs, *arguments, user=user)
    last = said.splitlines()[-1]
    must(code == 1 and last.startswith('dev: ') and command in last, said)
    return said


def packages_without_network(folder):
    stubs = {'dpkg-query': NO_PACKAGE, 'apt-cache': NO_PACKAGE,
             'apt-get': 'case "$*" in *--version) ;; *) %s ;; esac'
                        % NO_NETWORK,
             'sudo': 'exec "$@"'}
    for verb in ('build', 'up', 'test'):
        said = refused(folder, stubs, 'apt-get update && apt-get install',
                       verb)
        must('could not connect' in said, said)


def packages_from_new_lists(folder):
    """The old lists know the packages, too."""
    stubs = {'dpkg-query': NO_PACKAGE, 'apt-cache': 'exit 0',
             'apt-get': 'echo "asked: $3"', 'sudo': 'exec "$@"'}
    _, said = dev(folder, stubs, 'build')
    must(0 <= said.find('asked: update') < said.find('asked: install'), said)


def packages_without_root(folder):
    stubs = {'dpkg-query': NO_PACKAGE}
    user = NOBODY if os.geteuid() == 0 else None
    for verb, last in (('up', 'esbuild'), ('test', 'libcmocka-dev'),
                       ('test --all', 'chromium')):
        said = refused(folder, stubs, 'apt-get update && apt-get install',
                       *verb.split(), user=user)
        must(said.count('\n') == 1 and 'no sudo' in said and last in said,
             said)
        must(('chromium' in said) == (last == 'chromium'), said)
        must((' npm' in said) == (verb != 'up'), said)
    stubs['sudo'] = 'echo "not in the sudoers file" >&2; exit 1'
    said = refused(folder, stubs, 'apt-get update && apt-get install', 'up',
                   user=user)
    must('sudo does not let you' in said, said)


def without_apt(folder):
    """Another system gets a list of what it lacks, or else the build."""
    stubs = {'gcc': 'exec /usr/bin/gcc -nostdinc "$@"', 'make': '',
             'python3': '', 'protoc-c': '', 'nproc': 'echo 1'}

    def lacking():
        code, said = dev(folder, stubs, 'build')
        must(code == 1 and 'has no apt' in said, said)
        return {line.split()[0] for line in said.splitlines()[1:]}
    found = lacking()
    must({'scons', 'nng/nng.h', 'lmdb.h', 'openssl/ssl.h'} <= found, found)
    stubs['gcc'] = 'exec /usr/bin/gcc "$@"'
    found = lacking()
    must(found == {'scons'}, found)
    stubs['scons'] = 'echo builds'
    os.makedirs(os.path.join(folder, 'build/llhttp/usr/share/llhttp'))
    code, said = dev(folder, stubs, 'build')
    must((code, said) == (0, 'builds\n'), said)


def old_node(folder):
    """A recent Node.js is installed into the build folder and used from
    then on."""
    stubs = {'dpkg-query': ALL_PACKAGES, 'node': 'echo v24.11.0',
             'npm': NPM}
    os.makedirs(os.path.join(folder, 'web/node_modules'))
    for _ in range(2):
        code, said = dev(folder, stubs, 'web')
        must(code == 0 and said.splitlines()[-1] == 'v26.1.0', said)
    must('npm install' not in said, said)


def old_node_without_network(folder):
    stubs = {'dpkg-query': ALL_PACKAGES, 'node': 'echo v18.20.4',
             'npm': NO_NETWORK}
    said = refused(folder, stubs, 'npm install --prefix build/node', 'web')
    must('Node.js 26 or later is needed' in said, said)


def dist_needs_no_earlier_build(folder: str) -> None:
    """Its last steps find only what its earlier steps have made."""
    os.symlink(ROOT + '/site_scons', folder + '/site_scons')
    os.symlink(ROOT + '/deploy', folder + '/deploy')
    script = '''
        CLANG=clang
        source "$0/dev.d/dist.sh"
        need_packages() { :; }; make_root() { :; }
        pack_sdk() { mkdir -p build/sdk/go && touch build/sdk/a.{tgz,whl}; }
        build_site() { mkdir build/site; }
        build() { mkdir -p build/dist && touch build/dist/baton-cli.tgz; }
        pack_sources() { touch "$1"; }
        build_dist 0
        cd build/dist && sha256sum --check SHA256SUMS'''
    made = subprocess.run(
        ['bash', '-euo', 'pipefail', '-c', script, ROOT], cwd=folder,
        capture_output=True, text=True, timeout=300, check=False)
    must(made.returncode == 0 and re.search(r'\d-sources.tar: OK', made.stdout),
         made.stdout + made.stderr)


if __name__ == '__main__':
    # Another user needs access, and TMPDIR may be private.
    tempfile.tempdir = '/tmp'
    sys.exit(run_in_folders(packages_without_network, packages_from_new_lists,
                            packages_without_root, without_apt, old_node,
                            old_node_without_network,
                            dist_needs_no_earlier_build))
