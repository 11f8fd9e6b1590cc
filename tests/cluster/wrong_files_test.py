"""Starts each program with each file setting wrong in each way. It must end
with its documented exit code and one sentence that names the file or setting.
tests/run.py gives this test the programs with sanitizers.

The settings come from --help, so a new one is tested, too."""
import concurrent.futures
import ctypes
import os
import re
import subprocess
from typing import Callable

from authority import Authority
from lab import BIN, Lab, clean_environment, free_port, run

# Folders, a socket, and a file that the node writes (init_test.py).
NO_FILES = ('data', 'admin', 'web', 'demo', 'backup-dir', 'joined-file',
            'state-dir')
PR_CAPBSET_DROP = 24
READ_ANY_FILE = (1, 2)  # CAP_DAC_OVERRIDE, CAP_DAC_READ_SEARCH


def write(lab: Lab, name: str, content: bytes, mode: int = 0o600) -> str:
    path = os.path.join(lab.folder, name)
    with open(path, 'wb') as file:
        file.write(content)
    os.chmod(path, mode)
    return path


def wrong_files(lab: Lab) -> dict[str, str]:
    """Afterwards, file modes hold for this test's programs also under root."""
    for capability in READ_ANY_FILE if os.geteuid() == 0 else ():
        assert ctypes.CDLL(None).prctl(PR_CAPBSET_DROP, capability) == 0
    os.mkdir(os.path.join(lab.folder, 'folder'))
    return {'absent': os.path.join(lab.folder, 'absent'),
            'empty': write(lab, 'empty', b''),
            'unreadable': write(lab, 'unreadable', b'x' * 40, 0),
            'a folder': os.path.join(lab.folder, 'folder'),
            # Any bytes can be a secret, so this is longer than one.
            'another kind': write(lab, 'page', b'<p>Not found</p>\n' * 300)}


def start(command: list[str]) -> tuple[int | None, str]:
    """Returns the exit code, or None if it keeps running, and the output."""
    try:
        ended = subprocess.run(
            command, env=clean_environment(), stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=20,
            check=False)
        return ended.returncode, ended.stdout.decode()
    except subprocess.TimeoutExpired as late:
        return None, (late.stdout or b'').decode()


def listed(pattern: str, *command: str) -> list[str]:
    names = set(re.findall(pattern, start([*command, '--help'])[1]))
    assert names, command
    return sorted(names - set(NO_FILES))


def flags(settings: dict[str, str]) -> list[str]:
    return [word for name, value in settings.items()
            for word in ('--' + name, value)]


def try_all(files: dict[str, str], names: list[str], code: int,
            command: Callable[[str, str], list[str]]) -> None:
    # An empty settings file is a good one.
    cases = [(name, how) for name in names for how in files
             if (name, how) != ('config', 'empty')]
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        ends = pool.map(start, [command(name, files[how])
                                for name, how in cases])
    faults = []
    for (name, how), (found, said) in zip(cases, ends):
        lines = [line for line in said.splitlines()
                 if not re.search(r' stopped code=|^usage: |^ +baton help|'
                                  r'warning: |1 fault would', line)]
        if found != code or len(lines) != 1 or not (
                files[how] in said or name in said):
            faults.append('%s, %s: code %s: %s' % (name, how, found, said[:500]))
    assert not faults, '\n'.join(faults)


def check_all(files: dict[str, str], names: list[str],
              command: Callable[[str, str], list[str]]) -> None:
    """A server's --check finds the same single fault."""
    try_all({how: files[how] for how in ('unreadable', 'another kind')}, names,
            2, lambda name, path: [*command(name, path), '--check'])


def with_companions(groups: list[dict[str, str]], name: str,
                    path: str) -> dict[str, str]:
    """Adds good values of the settings that `name` needs."""
    group = next((one for one in groups if name in one), {})
    return {**group, name: path}


def nowhere() -> str:
    return '127.0.0.1:%d' % free_port()


def relay(lab: Lab) -> None:
    program = os.path.join(BIN, 'baton-relay')
    authority = Authority(lab.folder, 'authority')
    both = authority.issue('relay')
    secret = write(lab, 'secret', b'x' * 40)
    groups = [
        {'tls-cert': both, 'tls-key': both},
        {'cluster-tls-ca': authority.certificate, 'cluster-tls-cert-key': both},
        {'keys-url': 'https://%s/' % nowhere(), 'keys-url-ca': ''},
        {'backplane': 'rediss://' + nowhere(), 'redis-cert-key': both,
         'redis-ca': authority.certificate},
        {'cluster-tls-ca': authority.certificate, 'cluster-tls-cert': both,
         'cluster-tls-key': both},
        {'backplane': 'rediss://' + nowhere(), 'redis-cert': both,
         'redis-key': both},
        {'webhook-url': 'https://%s/' % nowhere(),
         'webhook-secret-file': secret, 'webhook-ca': authority.certificate}]

    def command(name: str, path: str) -> list[str]:
        return [program, *flags({
            'endpoints': nowhere(), 'listen': nowhere(), 'secret-file': secret,
            'connections-max': '10', **with_companions(groups, name, path)})]
    files = wrong_files(lab)
    names = listed(r'--([a-z-]+) PATH', program)
    try_all(files, names, 1, command)
    check_all(files, names, command)
    try_all(files, ['config'], 2, command)


def node(lab: Lab) -> None:
    program = os.path.join(BIN, 'batond')
    authority = Authority(lab.folder, 'authority')
    both = authority.issue('n')
    groups = [
        {'tls-ca': authority.certificate, 'tls-cert-key': both},
        {'tls-ca': authority.certificate, 'tls-cert': both, 'tls-key': both},
        {'http-tls-cert': both, 'http-tls-key': both},
        {'secret-file': write(lab, 'secret', b'x' * 40),
         'other-secret-file': write(lab, 'other', b'y' * 40)}]

    def command(name: str, path: str) -> list[str]:
        return [program, *flags({
            'id': '1', 'cluster': 'lab', 'data': os.path.join(lab.folder, 'data'),
            'peers': '1=' + nowhere(), 'clients': '1=' + nowhere(),
            'http': '1=' + nowhere(), **with_companions(groups, name, path)})]
    files = wrong_files(lab)
    try_all(files, listed(r'--([a-z-]+) (?:PATH|FILE)', program), 2, command)
    check_all(files, listed(r'--([a-z-]+) PATH', program), command)


def token_command(lab: Lab) -> None:
    program = os.path.join(BIN, 'baton-token')
    files = wrong_files(lab)
    secret = write(lab, 'secret', b'x' * 40)
    groups = [{'keys-url': 'https://%s/' % nowhere(), 'keys-url-ca': ''},
              {'secret-file': secret, 'config': ''}]
    for verb, rest in ('check', ['x']), ('sign', ['--backend']):
        try_all(files, listed(r'--([a-z-]+) FILE', program, verb), 4,
                lambda name, path, verb=verb, rest=rest: [
                    program, verb, *rest,
                    *flags({name: path} if name == 'secret-file'
                           else with_companions(groups, name, path))])


def command_line(lab: Lab) -> None:
    program = os.path.join(BIN, 'baton')
    authority = Authority(lab.folder, 'authority')
    groups = [{'tls-ca': authority.certificate,
               'tls-cert-key': authority.issue('operator')}]
    names = listed(r'--([a-z-]+) FILE', program)
    files = wrong_files(lab)

    def command(name: str, path: str) -> list[str]:
        return [program, '--endpoints', nowhere(), 'leader', 'acme/alice',
                *flags(with_companions(groups, name, path))]
    # Without TLS, no node can answer; that has its own exit code.
    try_all(files, [name for name in names if name in groups[0]], 3, command)
    try_all(files, [name for name in names if name not in groups[0]], 1,
            command)


if __name__ == '__main__':
    run([relay, node, token_command, command_line])
