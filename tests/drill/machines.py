"""The machines of the manual's examples, each a network namespace and a folder.

A command runs as written, except for these:

    /etc/baton, /var/lib/baton   are in the machine's folder
    /var/backups/baton           is there, too, and so is /etc/letsencrypt
    /var/backups                 is otherwise one folder for all machines
    10.0.0.N                     is the machine's address in the drill's network
    -g baton, group=baton        is the drill's own group
    scp -r FOLDER 10.0.0.N:      copies it, and adapts its scripts likewise
    systemctl VERB UNIT          starts or stops the machine's batond or relay
    # install the new version    selects today's batond; `old`: the release's"""
import concurrent.futures
import functools
import glob
import os
import re
import shutil
import signal
import subprocess
from collections.abc import Sequence

import hosts
import manual
from lab import BIN, clean_environment, equal, until

# These fail for a moment after a node's start, and the manual says to repeat.
REPEATED = re.compile(r'baton (status|member promote)\b')


class Machine:
    """`node` is None on the operator's own machine."""

    def __init__(self, folder, name, node=None):
        self.name = name
        self.node = node
        self.relay = None
        self.root = os.path.join(folder, name)
        self.shared = os.path.join(folder, 'desk')
        self.etc = self.root + '/etc/baton'
        self.config = self.etc + '/batond.conf'
        os.makedirs(self.etc)
        if node:
            node.peer, node.client, node.http = (
                '%s:%d' % (node.host.address, port)
                for port in (7101, 7201, 7301))
            node.data = self.root + '/var/lib/baton'
            node.admin = node.data + '/admin.sock'
            node.settings = {'config': self.config}
            os.makedirs(node.data, 0o700)
            os.makedirs(self.root + '/var/backups/baton', 0o700)

    def local(self, text):
        text = re.sub(r'(?<!\w)(/etc/(baton|letsencrypt)'
                      r'|/var/(lib|backups)/baton(?!\.))',
                      lambda found: self.root + found[0], text)
        text = text.replace('/var/backups/baton.', self.shared + '/baton.')
        text = text.replace(' -g baton ', ' -g %d ' % os.getegid())
        text = re.sub(r'group=baton\S*', 'group=%d' % os.getegid(), text)
        return text.replace('10.0.0.', hosts.NETWORK + '.')

    def stop(self):
        if self.node.running():
            self.node.signal(signal.SIGTERM)
            equal('exit code on ' + self.name, self.node.process.ended(), 0)

    def start(self):
        """Returns when the node answers, as systemd does."""
        with open(self.config, encoding='utf-8') as file:
            self.node.id = int(re.search(r'^id = (\d+)', file.read(), re.M)[1])
        self.node.start().status()

    def start_relay(self) -> None:
        self.relay = self.node.lab.spawn(
            'relay on ' + self.name, self.node.host.prefix + [
                BIN + '/baton-relay', '--config',
                self.etc + '/baton-relay.conf'], self.root + '-relay.log',
            {'STATE_DIRECTORY': self.root})

    def replace(self) -> None:
        """Another machine, with only the packages, takes the address."""
        self.node.kill()
        if self.relay:
            self.relay.kill()
        shutil.rmtree(self.root)
        for folder in (self.etc, self.node.data,
                       self.root + '/var/backups/baton'):
            os.makedirs(folder, 0o700)


class Site:
    """Three machines with nodes, and the operator's."""

    def __init__(self, lab, three_hosts, old):
        self.lab = lab
        self.versions = {'old': old, 'new': BIN}
        self.cluster = lab.cluster(start=False, cluster='shop',
                                   hosts=three_hosts)
        self.machines = {number: Machine(lab.folder, 'node%d' % number, node)
                         for number, node in self.cluster.nodes.items()}
        # Clients have the number that ends their address.
        self.desk = Machine(lab.folder, 'desk')
        self.desk_number = int(hosts.OUTSIDE.split('.')[-1])
        self.ca = self.certificate = self.token = ''  # of the clients
        self.variables = {}  # for the commands
        self.desk_variables = {}  # batond would take them for its settings
        self.old_versions = set()
        self.work = None

    def use_variables(self):
        """The operator has a certificate, and no context."""
        self.use_files(self.desk.etc + '/ca.pem', self.desk.etc + '/node.pem')
        self.desk_variables.update(
            BATON_ENDPOINTS=self.cluster.endpoints(), BATON_TLS_CA=self.ca,
            BATON_TLS_CERT_KEY=self.certificate)

    def use_admin(self, folder):
        """The drill's clients act as the admin of `baton init`."""
        self.use_files(folder + '/ca.pem', folder + '/client.pem')
        self.token = folder + '/admin.token'
        self.lab.flags += ['--token-file', self.token]

    def use_files(self, ca, certificate):
        self.ca, self.certificate = ca, certificate
        self.lab.flags = ['--tls-ca', ca, '--tls-cert-key', certificate]

    def copy(self, folder, machine):
        """As with scp, the folder arrives in the working directory."""
        there = shutil.copytree(
            os.path.join(self.desk.root, folder),
            os.path.join(self.desk.root, os.path.basename(folder)),
            dirs_exist_ok=True)
        for path in glob.glob(there + '/*.sh'):
            with open(path, encoding='utf-8') as file:
                script = re.sub(r'(?m)^ *systemctl ', 'echo drill: ',
                                machine.local(file.read()))
            outside = re.search(r'/(etc|var)/', re.sub(
                re.escape(machine.root) + r'/\w+', '', script))
            assert not outside, 'the drill can\'t confine ' + script
            with open(path, 'w', encoding='utf-8') as file:
                file.write(script)

    def everyone(self):
        return {**self.machines, self.desk_number: self.desk}

    def shell(self, machine, text, number):
        """All commands share a working directory, which stands for copying
        files between machines."""
        text = machine.local(text)
        outside = [path for path in re.findall(r'(?:^|[\s>])(/\w[^\s;]*)', text)
                   if not path.startswith(self.lab.folder)]
        assert not outside and 'systemctl' not in text, \
            'the drill can\'t confine this command: ' + text
        return subprocess.run(
            (machine.node.host.prefix if machine.node else [])
            + ['bash', '-euo', 'pipefail', '-c', text], cwd=self.desk.root,
            env=clean_environment(dict(
                self.variables, N=str(number),
                **(self.desk_variables if machine is self.desk else {}),
                PATH=os.path.abspath(BIN) + os.pathsep + os.environ['PATH'],
                XDG_CONFIG_HOME=self.desk.root + '/.config')),
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, timeout=120, check=False)

    def run(self, command, number=0):
        """Runs a command, which must succeed. Returns its output."""
        machine = self.desk if not command.where else self.everyone()[
            int(command.where[len('node'):] or number)]
        print('    %s$ %s' % (machine.name, command.text), flush=True)
        service = re.fullmatch(
            r'systemctl (stop|start|restart|enable|enable --now) batond',
            command.text)
        copy = re.fullmatch(r'scp -r (\S+) 10\.0\.0\.\$N:', command.text)
        install = re.fullmatch(r'# install the (old|new) version', command.text)
        if install:
            machine.node.programs = self.versions[install[1]]
        elif copy:
            self.copy(copy[1].replace('$N', str(number)), self.machines[number])
        elif '/install.sh' in command.text:
            return self.install(machine, command.text, number)
        elif service:
            if service[1] in ('stop', 'restart'):
                machine.stop()
            if service[1] not in ('stop', 'enable'):
                machine.start()
        else:
            return self.succeed(machine, command.text, number)
        return ''

    def install(self, machine: Machine, text: str, number: int) -> str:
        """Runs an install.sh, and starts the unit that it asks for."""
        in_place = re.match(r'sh (cluster/\w+)', text)
        if in_place:
            self.copy(in_place[1], machine)
        said: str = self.succeed(machine, text.replace('cluster/', ''), number)
        if 'drill: enable --now batond' in said:
            machine.start()
        if 'drill: enable --now baton-relay' in said:
            machine.start_relay()
        return said

    def succeed(self, machine, text, number):
        tries = []

        def works():
            tries.append(self.shell(machine, text, number))
            return tries[-1].returncode == 0 or not REPEATED.match(text)
        try:
            until(text, works, 60)
        finally:
            if tries and (text.startswith('baton')
                          or tries[-1].returncode != 0):
                for line in tries[-1].stdout.splitlines():
                    print(('        ' + line).rstrip(), flush=True)
        equal('exit code of ' + text, tries[-1].returncode, 0)
        return tries[-1].stdout

    def follow_for(self, link: str, nodes: Sequence[int] = (),
                   relays: Sequence[int] = (), block: int = 0) -> int:
        """Runs a block, and its commands about a node or a relay for each of
        these. Returns how many commands that were."""
        count = 0
        for command in manual.procedures(link)[block]:
            for_each = command.where == 'node' or '$N' in command.text
            for number in (relays if 'relay$N' in command.text
                           else nodes if for_each else [0]):
                self.run(command, number)
                count += 1
        return count

    def follow_on_all(self, link):
        """Runs each command under the heading on all nodes at once."""
        with concurrent.futures.ThreadPoolExecutor(len(self.machines)) as pool:
            for command in manual.procedures(link)[0]:
                list(pool.map(functools.partial(self.run, command),
                              self.machines))

    def follow(self, link, number=0, block=None):
        """Runs the commands under a heading of the manual, or one block of
        them. Returns their output."""
        found = manual.procedures(link)
        return ''.join(self.run(command, number)
                       for commands in (found if block is None
                                        else [found[block]])
                       for command in commands)
