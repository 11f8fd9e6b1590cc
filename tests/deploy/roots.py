"""Runs a release's programs in a folder as their root, with none of this
machine's files but /proc, /dev and the test's own folder."""
import os
import shlex
import socket
import struct
import subprocess
import sys
import tarfile
import threading

ROOT = os.path.dirname(
    os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path += [os.path.join(ROOT, folder) for folder
             in ('tests/cluster', 'tests/fault', 'site_scons')]

import hosts  # noqa: E402
from lab import Skip, clean_environment  # noqa: E402
from version import VERSION  # noqa: E402

PATIENCE = 120
# The mounts end with the command. The variables name this machine's files.
ENTER = '''for folder in /proc /dev "$1"; do
    mkdir -p "$0$folder"; mount --no-mtab --rbind "$folder" "$0$folder"
done; shift; unset SSL_CERT_FILE SSL_CERT_DIR OPENSSL_CONF; exec chroot "$@"'''


def enter_network():
    """Restarts this program in a network of its own, if it can."""
    if hosts.enter():
        hosts.run('ip', 'link', 'set', 'lo', 'up')


def output(*command, **options):
    options.setdefault('env', clean_environment())
    options.setdefault('timeout', PATIENCE)
    made = subprocess.run(command, capture_output=True, text=True, check=False,
                          stdin=subprocess.DEVNULL, **options)
    assert made.returncode == 0, '%s: exit code %d: %s%s' % (' '.join(
        command), made.returncode, made.stdout[-500:], made.stderr[-1500:])
    return made.stdout


class Root:
    """`folder` has a Debian; None is an empty root. `user` is UID:GID."""

    def __init__(self, lab, folder=None, user=None):
        if not os.environ.get(hosts.INSIDE):
            raise Skip(hosts.missing())
        self.lab = lab
        self.folder = folder or lab.folder + '/root'
        self.user = ['--userspec=' + user] if user else []
        self.shared = lab.folder
        if folder is None:
            os.makedirs(self.folder + '/tmp')

    def inside(self, *command):
        return ['unshare', '--mount', 'sh', '-ec', ENTER, self.folder,
                self.shared, *self.user, self.folder, *command]

    def write(self, path, text):
        os.makedirs(os.path.dirname(self.folder + path), exist_ok=True)
        with open(self.folder + path, 'w', encoding='utf-8') as file:
            file.write(text)

    def install(self, tarball, emulator=None):
        """Unpacks it into a folder with a blank in its name, and links the
        programs into /bin. Returns a folder outside whose scripts run them."""
        with tarfile.open(tarball) as archive:
            archive.extractall(self.folder + '/any folder')
        programs = '/any folder/baton-%s/bin/' % VERSION
        scripts = self.lab.folder + '/scripts'
        os.mkdir(scripts)
        os.mkdir(self.folder + '/bin')
        if emulator:
            output('cp', emulator, self.folder + '/qemu')
        for name in os.listdir(self.folder + programs):
            os.symlink(programs + name, '%s/bin/%s' % (self.folder, name))
            command = self.inside(*['/qemu'] * bool(emulator), '/bin/' + name)
            with open(scripts + '/' + name, 'w', encoding='utf-8') as file:
                file.write('#!/bin/sh\nexec %s "$@"\n' % shlex.join(command))
            os.chmod(file.name, 0o755)
        return scripts


class Dns:
    """The name server of the test's network. Each name is 127.0.0.1."""

    def __init__(self, lab):
        self.asked = set()
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(('127.0.0.1', 53))
        lab.undo.append(self.socket.close)
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            query, client = self.socket.recvfrom(512)
            end = query.index(b'\0', 12)
            self.asked.add(query[13:13 + query[12]].decode())
            is_ipv4 = query[end + 1:end + 3] == b'\0\1'
            # The answer's name points at the question's.
            answer = struct.pack('!3HIH4B', 0xc00c, 1, 1, 60, 4, 127, 0, 0, 1)
            self.socket.sendto(
                query[:2] + struct.pack('!5H', 0x8180, 1, is_ipv4, 0, 0)
                + query[12:end + 5] + answer * is_ipv4, client)
