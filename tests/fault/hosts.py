"""Hosts for real processes: network namespaces on one bridge. Each direction of
a link can be cut separately.

    enter()   restarts this program in its own network, isolated from the
              machine's
    Space()   the bridge; host() adds a namespace, cut() sets the cut directions

A cut drops packets, as a broken cable does: neither side gets an error, and TCP
retransmits. Only this process's open files keep the namespaces, so they vanish
when it exits."""
import ctypes
import itertools
import os
import shlex
import shutil
import subprocess
import sys

# Reserved for network benchmarks (RFC 2544): no real host has such an address.
NETWORK = '198.18.0'
OUTSIDE = NETWORK + '.254'
INSIDE = 'BATON_FAULTS_INSIDE'
MARK = 7  # of streams that aren't redirected
CLONE_NEWNET = 0x40000000
LIBC = ctypes.CDLL(None, use_errno=True)
TOOLS = ('ip', 'nft', 'nsenter', 'unshare')


def missing():
    """Returns why namespaces aren't available, or an empty text."""
    absent = [name for name in TOOLS if shutil.which(name) is None]
    if absent:
        return 'without ' + ', '.join(absent)
    made = subprocess.run(unshare() + ['nft', 'list', 'tables'],
                          capture_output=True, text=True, check=False)
    return '' if made.returncode == 0 else \
        'no network namespaces: ' + made.stderr.strip().splitlines()[-1]


def unshare():
    """Root needs no user namespace. Other users become root in a new one."""
    return ['unshare', '--net'] if os.geteuid() == 0 else \
        ['unshare', '--user', '--map-root-user', '--net']


def enter():
    """Returns True inside the new network. If it can't be created, prints
    the reason and returns False."""
    if os.environ.get(INSIDE):
        return True
    reason = missing()
    if reason:
        print('faults: network faults are skipped: %s' % reason, flush=True)
        return False
    os.environ[INSIDE] = '1'
    sys.stdout.flush()
    command = unshare() + [sys.executable] + sys.argv
    os.execvp(command[0], command)


def run(*command, stdin=None):
    made = subprocess.run(command, input=stdin, capture_output=True, text=True,
                          check=False)
    assert made.returncode == 0, '%s: %s' % (' '.join(command), made.stderr)
    return made.stdout


class Host:
    """A network namespace. A command with `prefix` in front runs in it and
    keeps its process id."""

    def __init__(self, number):
        self.address = '%s.%d' % (NETWORK, number)
        home = os.open('/proc/self/ns/net', os.O_RDONLY)
        assert LIBC.unshare(CLONE_NEWNET) == 0, os.strerror(ctypes.get_errno())
        self.file = os.open('/proc/self/ns/net', os.O_RDONLY)
        assert LIBC.setns(home, 0) == 0, os.strerror(ctypes.get_errno())
        os.close(home)
        path = '/proc/%d/fd/%d' % (os.getpid(), self.file)
        self.prefix = ['nsenter', '--net=' + path]
        link = 'host%d' % number
        run('ip', 'link', 'add', link, 'type', 'veth', 'peer', 'name', 'eth0',
            'netns', path)
        run('ip', 'link', 'set', link, 'master', 'hub', 'up')
        run(*self.prefix, 'sh', '-c',
            'ip link set lo up && ip addr add %s/24 dev eth0 && '
            'ip link set eth0 up' % self.address)

    def redirect(self, port, targets):
        """Redirects new streams from this host to `targets` (HOST:PORT) to
        the local `port`, unless they carry MARK, and ends the open ones.
        None stops redirecting."""
        rules = '' if targets is None else '''
table ip slow {
    chain output {
        type nat hook output priority -100
        meta mark %d accept
        ip daddr . tcp dport { %s } redirect to :%d
    }
}
''' % (MARK, ', '.join(target.replace(':', ' . ') for target in targets), port)
        run(*self.prefix, 'nft', '-f', '-',
            stdin='table ip slow\ndelete table ip slow\n' + rules)
        self.end_streams()

    def end_streams(self, *only: str):
        """Resets all open streams, as a restarted firewall does. `only` is a
        filter of ss."""
        run(*self.prefix, 'ss', '--kill', '--tcp', '--no-header', 'state',
            'established', *only)

    def streams(self) -> list[list[str]]:
        """Returns both ends of each open stream, as HOST:PORT."""
        return [line.split()[2:4] for line in run(
            *self.prefix, 'ss', '--tcp', '--numeric', '--ipv4', '--no-header',
            'state', 'established').splitlines()]

    def mount(self, files: dict[str, str]) -> None:
        """Commands on this host see each value in place of its key."""
        self.prefix += ['unshare', '--mount', 'sh', '-c', ''.join(
            'mount --bind %s && ' % shlex.join([own, path])
            for path, own in files.items()) + 'exec "$@"', 'sh']

    def close(self):
        os.close(self.file)


class Space:
    """The bridge and its hosts. This process has the address 198.18.0.254."""

    def __init__(self):
        self.hosts = []
        self.cuts = set()
        self.numbers = itertools.count(1)  # of the next hosts
        run('ip', 'link', 'set', 'lo', 'up')
        run('ip', 'link', 'add', 'hub', 'type', 'bridge')
        run('ip', 'addr', 'add', OUTSIDE + '/24', 'dev', 'hub')
        run('ip', 'link', 'set', 'hub', 'up')
        run('nft', '-f', '-', stdin='''
table bridge faults {
    set cut {
        type ipv4_addr . ipv4_addr
    }
    set forgotten {
        type ipv4_addr . inet_service . ipv4_addr . inet_service
    }
    chain forward {
        type filter hook forward priority 0
        ip saddr . ip daddr @cut drop
        ip saddr . tcp sport . ip daddr . tcp dport @forgotten drop
    }
}
''')

    def host(self):
        self.hosts.append(Host(next(self.numbers)))
        return self.hosts[-1]

    def cut(self, pairs):
        """Replaces the set of cut directions by these pairs of hosts:
        (from, to)."""
        text = 'flush set bridge faults cut\n'
        if pairs:
            text += 'add element bridge faults cut { %s }\n' % ', '.join(
                '%s . %s' % (source.address, target.address)
                for source, target in sorted(
                    pairs, key=lambda pair: (pair[0].address,
                                             pair[1].address)))
        run('nft', '-f', '-', stdin=text)

    def forget(self, some: list[Host]) -> None:
        """Drops the packets of these hosts' open streams, as a NAT that has
        lost its table does. New streams work. Replaces the former set."""
        ways = {' . '.join(way).replace(':', ' . ') for host in some
                for ends in host.streams() for way in (ends, ends[::-1])}
        run('nft', '-f', '-', stdin='flush set bridge faults forgotten\n'
            + ''.join('add element bridge faults forgotten { %s }\n' % way
                      for way in ways))

    def close(self):
        for host in self.hosts:
            host.close()
        run('ip', 'link', 'del', 'hub')
