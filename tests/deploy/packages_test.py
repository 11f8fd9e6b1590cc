"""The packages in build/deb/, unpacked but not installed: their files, units,
man pages and completion. `./dev deb --test` installs them."""
import glob
import os
import pathlib
import pty
import re
import select
import subprocess
import sys
import tempfile

sys.path.append(os.path.join(os.path.dirname(__file__), '..'))

from cases import must, run_with
from checks import ROOT, version

PATIENCE = 120
PROGRAMS = {'baton': ['baton', 'baton-sim', 'batond'],
            'baton-relay': ['baton-relay', 'baton-token'],
            'libbaton1': [], 'libbaton-dev': []}
SERVERS = ('batond', 'baton-relay')

# What is typed before the tab key, and the line afterwards. The folder has the
# file `only-file`.
COMPLETED = [
    ('baton memb', 'baton member'),
    ('baton --timeout 1s member pro', 'baton --timeout 1s member promote'),
    ('baton member add 4 --pe', 'baton member add 4 --peer'),
    ('baton state watch a/b --pref', 'baton state watch a/b --prefix'),
    ('baton state get resto', 'baton state get resto'),
    ('baton leader --endp', 'baton leader --endpoints'),
    ('baton leader --pref', 'baton leader --pref'),
    ('baton leader only', 'baton leader only'),
    ('baton --timeout memb', 'baton --timeout memb'),
    ('baton --tls-ca only', 'baton --tls-ca only-file'),
    ('baton policy set acme only', 'baton policy set acme only-file'),
    ('baton elect a/b -- cat only', 'baton elect a/b -- cat only-file'),
    ('baton once a/b --ev', 'baton once a/b --every'),
    ('baton auth whoa', 'baton auth whoami'),
    ('baton auth remove-', 'baton auth remove-role'),
    ('baton snapshot verify only', 'baton snapshot verify only-file'),
    ('batond doc', 'batond doctor'),
    ('batond recover --force-n', 'batond recover --force-new-cluster'),
    ('baton help dem', 'baton help demote'),
    ('batond --config only', 'batond --config only-file'),
    ('batond --log-level de', 'batond --log-level debug'),
    ('baton-relay --drai', 'baton-relay --drain-ms'),
    ('baton-token new-key --alg Ed', 'baton-token new-key --alg EdDSA'),
    ('baton-token new-key -o only', 'baton-token new-key -o only-file'),
    ('baton-sim swarm --cov', 'baton-sim swarm --covered')]


def output(*command, **options):
    made = subprocess.run(command, capture_output=True, text=True, check=False,
                          stdin=subprocess.DEVNULL, timeout=PATIENCE, **options)
    must(made.returncode == 0 and not made.stderr,
         '%s: %s%s' % (' '.join(command), made.stdout[-500:], made.stderr))
    return made.stdout


def read(path):
    with open(path, encoding='utf-8') as file:
        return file.read()


def deb(package):
    path, = glob.glob('%s/build/deb/%s_*.deb' % (ROOT, package))
    return path


def programs(root):
    return sorted(os.listdir(root + '/usr/bin'))


def words_of(root, program):
    """Returns the program's verbs and settings, from other texts than those
    that the build reads."""
    if program in SERVERS:
        return ['--' + name for name in re.findall(r'^\| `(\S+)`', output(
            root + '/usr/bin/' + program, '--settings'), re.MULTILINE)]
    if program == 'baton':
        return re.findall(r'^    \{"([a-z-]+)",', read(
            ROOT + '/cli/cli_help.c'), re.MULTILINE)
    return ['--version']


def each_program_is_in_one_package(root):
    for package, expected in PROGRAMS.items():
        listed = output('dpkg-deb', '--contents', deb(package))
        found = sorted(re.findall(r'\./usr/bin/(\S+)', listed))
        must(found == expected, '%s has %r' % (package, found))
        must(set(re.findall(r'^\S+ (\S+)', listed, re.MULTILINE))
             == {'root/root'}, package + ' has files of another user')
        must(output('dpkg-deb', '--field', deb(package), 'Version')
             .startswith(version.VERSION), 'the version of ' + package)
    for program in programs(root):
        said = output(root + '/usr/bin/' + program, '--version')
        must(said == output(ROOT + '/build/stage/usr/bin/' + program,
                            '--version'), said)
    must(os.path.exists(root + '/usr/share/baton/web/client.js'), 'no library')
    must(output(root + '/usr/bin/baton-sim', 'list'), 'no scenarios')


def library_builds_a_program(root):
    folder, = glob.glob(root + '/usr/lib/*/pkgconfig')
    flags = output('pkg-config', '--cflags', '--libs', 'baton', env=dict(
        os.environ, PKG_CONFIG_SYSROOT_DIR=root, PKG_CONFIG_PATH=folder,
        PKG_CONFIG_ALLOW_SYSTEM_CFLAGS='1', PKG_CONFIG_ALLOW_SYSTEM_LIBS='1'))
    output('gcc', '-o', root + '/lead', ROOT + '/client/examples/lead.c',
           *flags.split())
    must('[libbaton.so.1]' in output('readelf', '-d', root + '/lead'),
         'the program lacks libbaton.so.1')


def units_are_valid_and_hardened(root):
    for server in SERVERS:
        # Debian 12 has units in /lib, and Debian 13 in /usr/lib.
        path, = glob.glob('%s/**/lib/systemd/system/%s.service' % (root, server),
                          recursive=True)
        text = read(path)
        for line in ('Type=notify', 'StartLimitIntervalSec=0', 'Restart=always',
                     'TimeoutStartSec=infinity', 'After=network-online.target',
                     'WatchdogSec='):
            must('\n' + line in text, '%s lacks %s' % (server, line))
        unit = '%s/%s.service' % (root, server)
        with open(unit, 'w', encoding='utf-8') as file:
            file.write(text.replace('=/usr/bin/', '=%s/usr/bin/' % root))
        # It also reports mistakes in this machine's units.
        made = subprocess.run(['systemd-analyze', 'verify', '--man=no', unit],
                              capture_output=True, text=True, check=False)
        must(made.returncode == 0 and server not in made.stderr, made.stderr)
        # In tenths: 0 is closed, and 100 is wide open.
        output('systemd-analyze', 'security', '--offline=yes',
               '--threshold=20', unit)


def samples_name_real_settings(root):
    for server in SERVERS:
        named = re.findall(r'^#?([a-z-]+) = ', read(
            '%s/etc/baton/%s.conf' % (root, server)), re.MULTILINE)
        unknown = {'--' + name for name in named} - set(words_of(root, server))
        must(named and not unknown, '%s: %r' % (server, unknown))


def named_pages_exist(root: str) -> None:
    """Alerts, units and samples send operators to the installed manual."""
    found = set(output(
        'grep', '--recursive', '--no-filename', '--only-matching', '-I', '-E',
        r'/usr/share/doc/baton/[A-Za-z0-9_./#-]*[a-z0-9/]', root).split())
    alerts = read(root + '/usr/share/doc/baton/deploy/monitoring/alerts.yml')
    urls = re.findall(r'runbook_url: file://(\S+)', alerts)
    must(len(urls) == alerts.count('- alert: ') and found >= set(urls),
         'an alert has no link into the manual')
    for link in sorted(found):
        path, _, anchor = link.partition('#')
        must(os.path.exists(root + path), 'the packages lack ' + path)
        must(not anchor or re.search(r'^#+ %s$' % anchor, read(root + path),
                                     re.MULTILINE | re.IGNORECASE),
             'no heading for ' + link)


def man_pages_have_the_help(root):
    for program in programs(root):
        path, = glob.glob('%s/usr/share/man/man?/%s.?.gz' % (root, program))
        page = output('man', '--warnings', '--local-file', path, env={
            'PATH': os.environ['PATH'], 'MANWIDTH': '80', 'LC_ALL': 'C.UTF-8'})
        helps = [output(root + '/usr/bin/' + program, '--help')]
        if program == 'baton':
            helps += [output(root + '/usr/bin/baton', 'help', verb)
                      for verb in words_of(root, program)]
        lacking = (set(re.findall(r'[\w-]{2,}', ' '.join(helps).lower()))
                   - set(re.findall(r'[\w-]+', page.lower())) - {'usage'})
        must(not lacking, '%s lacks %r' % (path, lacking))


def shell_environment(root):
    return {'PATH': root + '/usr/bin:/usr/bin:/bin', 'HOME': root + '/home',
            'TERM': 'dumb', 'XDG_DATA_DIRS': root + '/usr/share',
            'LC_ALL': 'C.UTF-8'}


class Terminal:
    """An interactive shell."""

    def __init__(self, root, command, setup):
        self.fd, other = pty.openpty()
        self.process = subprocess.Popen(
            ['setsid', '--ctty', '--wait'] + command, stdin=other, stdout=other,
            stderr=other, cwd=root + '/folder', env=shell_environment(root))
        os.close(other)
        self.type("PS1='rea''dy>'; " + setup + '\n')

    def type(self, keys):
        """Returns the output up to the next prompt."""
        os.write(self.fd, keys.encode())
        said = b''
        while not re.search(b'\n[^\n]*ready>', said):
            must(select.select([self.fd], [], [], PATIENCE)[0], repr(said))
            said += os.read(self.fd, 4096)
        return said.decode()

    def check(self):
        for typed, expected in COMPLETED:
            # Ctrl-A moves to the start of the line, to print it.
            said = self.type(typed + "\t\x01echo RES''ULT \n")
            must('RESULT %s\r' % expected in said, '%s: %r' % (typed, said))

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        os.close(self.fd)


def bash_completes(root):
    with Terminal(root, ['bash', '--norc', '--noprofile', '-i'],
                  '. /usr/share/bash-completion/bash_completion') as shell:
        shell.check()


def zsh_completes(root):
    with Terminal(root, ['zsh', '--no-rcs', '-i'],
                  'bindkey -e; fpath=(%s/usr/share/zsh/vendor-completions '
                  '/usr/share/zsh/functions/Completion{,/Base,/Unix,/Zsh}); '
                  'autoload compinit; compinit -u -D' % root) as shell:
        shell.check()


def fish_offers(root, lines):
    said = output('fish', '--no-config', '--command', (
        'set fish_complete_path %s/usr/share/fish/vendor_completions.d; '
        'for line in $argv; complete -C $line; echo =; end' % root), *lines,
        cwd=root + '/folder', env=shell_environment(root))
    return [[line.split('\t')[0] for line in part.splitlines()]
            for part in said.split('=\n')[:-1]]


def fish_completes(root):
    found = fish_offers(root, [typed for typed, _ in COMPLETED])
    for (typed, expected), offers in zip(COMPLETED, found, strict=True):
        # fish also offers words that only contain the typed letters.
        offers = [one for one in offers if one.startswith(typed.split()[-1])]
        must(offers == [expected.split()[-1]] * (typed != expected),
             '%s: %r' % (typed, offers))


def each_verb_and_setting_is_offered(root):
    for program in programs(root):
        offers = sum(fish_offers(root, [program + ' ', program + ' --']), [])
        lacking = set(words_of(root, program)) - set(offers)
        must(not lacking, '%s lacks %r' % (program, lacking))


def main():
    with tempfile.TemporaryDirectory(prefix='baton-test-') as root:
        for package in PROGRAMS:
            output('dpkg-deb', '--extract', deb(package), root)
        os.mkdir(root + '/home')
        os.mkdir(root + '/folder')
        pathlib.Path(root + '/folder/only-file').touch()
        return run_with(
            root, each_program_is_in_one_package, library_builds_a_program,
            units_are_valid_and_hardened, samples_name_real_settings,
            named_pages_exist, man_pages_have_the_help, bash_completes,
            zsh_completes, fish_completes, each_verb_and_setting_is_offered)


if __name__ == '__main__':
    sys.exit(main())
