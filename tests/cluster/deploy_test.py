"""The files in deploy/: their schemas, and their commands and settings on real
processes.

No container engine takes part. Each container is a process with its own
network and /etc/hosts, and folders of the test stand for its volumes."""
import http.client
import json
import os
import re
import signal
import ssl
import subprocess
import sys

sys.path += [os.path.join(os.path.dirname(__file__), '..', folder)
             for folder in ('fault', 'deploy', '../site_scons')]

import chart
import dist
import hosts
import ws
from lab import (BIN, PATIENCE, Skip, await_log, clean_environment, equal, run,
                 until)
from wire import ROOT

SPACE = None
# The nodes have their default time-outs.
SLOW = 4 * PATIENCE


def text_of(path):
    with open(os.path.join(ROOT, 'deploy', path), encoding='utf-8') as file:
        return file.read()


def checked(form, text):
    return json.loads(subprocess.run(
        ['node', os.path.join(ROOT, 'tests/deploy/read.mjs'), form],
        input=text, stdout=subprocess.PIPE, text=True, check=True).stdout)


def documents(form, text):
    found = checked(form, text)
    equal('problems', found['problems'], [])
    return found['documents']


def write(path, text):
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, 'w', encoding='utf-8') as file:
        file.write(text)


class Container:
    """`mounts` has the folder that stands for each path in the container."""

    def __init__(self, lab, name, host, mounts):
        self.lab = lab
        self.name = name
        self.host = host
        self.mounts = mounts
        self.env = {}
        self.process = None
        for folder in mounts.values():
            os.makedirs(folder, exist_ok=True)

    def moved(self, text):
        return re.sub('(%s)(?![\\w-])' % '|'.join(self.mounts),
                      lambda found: self.mounts[found[1]], text)

    def inside(self, command):
        return self.host.prefix + [
            'unshare', '--mount', 'sh', '-ec',
            'mount --no-mtab --bind "$0" /etc/hosts; exec "$@"',
            self.lab.folder + '/hosts'] + [self.moved(word) for word in command]

    def start(self, command, env):
        self.env = {name: self.moved(value) for name, value in env.items()}
        self.env['PATH'] = BIN + ':' + os.environ['PATH']
        self.process = self.lab.spawn(
            self.name, self.inside(command),
            '%s/%s.log' % (self.lab.folder, self.name), self.env)
        return self

    def stop(self):
        self.process.signal(signal.SIGTERM)
        equal('exit code of ' + self.name, self.process.ended(), 0)

    def exec(self, *command):
        """Returns the output, or None if the command fails."""
        made = subprocess.run(
            self.inside(command), env=clean_environment(self.env), text=True,
            capture_output=True, timeout=SLOW, check=False)
        return made.stdout + '\n' if made.returncode == 0 else None

    def succeeds(self, *command):
        return until(' '.join(command), lambda: self.exec(*command), SLOW)

    def get(self, port, path, scheme='HTTP'):
        """Like the kubelet, it trusts any certificate."""
        assert self.process.running(), self.process.said()
        connection = http.client.HTTPConnection(
            self.host.address, port, timeout=PATIENCE
        ) if scheme == 'HTTP' else http.client.HTTPSConnection(
            self.host.address, port, timeout=PATIENCE,
            context=ssl._create_unverified_context())
        try:
            connection.request('GET', path)
            return connection.getresponse().status
        except OSError:
            return None
        finally:
            connection.close()


def network(lab, names):
    """Returns a new host for each name."""
    if SPACE is None:
        raise Skip(hosts.missing())
    found = {name: SPACE.host() for name in names}
    write(lab.folder + '/hosts', '127.0.0.1 localhost\n' + ''.join(
        '%s %s\n' % (host.address, name) for name, host in found.items()))
    return found


def leads_through(relay, keys, **headers):
    token = relay.succeeds('baton-token', 'sign', '--keys', keys, '--ns',
                           'acme', '--user', 'alice').strip()
    device = ws.Device(relay.host.address + ':7401', token, **headers)
    device.grant()
    device.close()


class Pod(Container):
    """Does what the kubelet does with the first container of a workload."""

    def __init__(self, lab, name, host, workload):
        self.spec = workload['spec']['template']['spec']
        self.container = self.spec['containers'][0]
        super().__init__(lab, name, host, {
            mount['mountPath']: '%s/%s/%s' % (lab.folder, name, mount['name'])
            for mount in self.container['volumeMounts']})

    def create(self, objects):
        """`objects` has the data of ConfigMaps and Secrets, by kind and name."""
        for volume in self.spec['volumes']:
            if 'configMap' not in volume and 'secret' not in volume:
                continue
            key = (('ConfigMap', volume['configMap']['name'])
                   if 'configMap' in volume
                   else ('Secret', volume['secret']['secretName']))
            if key not in objects and volume.get('secret', {}).get('optional'):
                continue
            for name, text in objects[key].items():
                write('%s/%s/%s/%s' % (self.lab.folder, self.name,
                                       volume['name'], name), self.moved(text))
        env = {}
        for source in self.container.get('envFrom', []):
            key = ('ConfigMap', source['configMapRef']['name'])
            if key in objects or not source['configMapRef'].get('optional'):
                env.update(objects[key])
        fields = {'metadata.name': self.name, 'status.podIP': self.host.address}
        for one in self.container['env']:
            if entry := one.get('valueFrom', {}).get('configMapKeyRef'):
                env[one['name']] = objects['ConfigMap', entry['name']][
                    entry['key']]
                continue
            env[one['name']] = (
                fields[one['valueFrom']['fieldRef']['fieldPath']]
                if 'valueFrom' in one else re.sub(
                    r'\$\((\w+)\)', lambda found: env[found[1]], one['value']))
        return self.start(self.container['command'], env)

    def passes(self, probe):
        asked = self.container[probe + 'Probe']['httpGet']
        port, = [one['containerPort'] for one in self.container['ports']
                 if one['name'] == asked['port']]
        return self.get(port, asked['path'], asked.get('scheme', 'HTTP')) == 200

    def wait(self, probe):
        until('the %s probe of %s' % (probe, self.name),
              lambda: self.passes(probe), SLOW)


class Kubernetes:
    """The pods of deploy/kubernetes/, and the Secrets of docs/reference/kubernetes.md."""

    def __init__(self, lab):
        found = {(one['kind'], one['metadata']['name']): one
                 for one in documents('kubernetes', '---\n'.join(
                     text_of('kubernetes/' + name)
                     for name in ('nodes.yaml', 'relays.yaml')))}
        self.objects = {key: one.get('data') for key, one in found.items()}
        keys = lab.folder + '/keys.json'
        subprocess.run([BIN + '/baton-token', 'new-key', '-o', keys],
                       capture_output=True, check=True)
        with open(keys, encoding='utf-8') as file:
            self.objects['Secret', 'baton-relay'] = {
                'keys.json': file.read(), 'mesh-secret': 'm' * 44}
        self.objects['Secret', 'baton'] = {'secret': 's' * 44}
        nodes = found['StatefulSet', 'baton']
        equal('all start at once', nodes['spec']['podManagementPolicy'],
              'Parallel')
        assert found['Service', nodes['spec']['serviceName']]['spec'][
            'publishNotReadyAddresses']
        names = ['baton-%d.%s.%s.svc' % (number, nodes['spec']['serviceName'],
                                         nodes['metadata']['namespace'])
                 for number in range(nodes['spec']['replicas'])]
        at = network(lab, names + ['relay-a', 'relay-b'])
        self.nodes = [Pod(lab, name.split('.')[0], at.pop(name), nodes)
                      for name in names]
        self.relays = [Pod(lab, name, host, found['Deployment', 'baton-relay'])
                       for name, host in at.items()]

    def found(self):
        first = ('ConfigMap', 'baton-first-start')
        for pod in self.nodes:
            pod.create(self.objects).wait('startup')
        for pod in self.nodes:
            assert ' log_last=0 ' in until('started', lambda pod=pod: re.search(
                ' started .*', pod.process.said()))[0], 'it founds a cluster'
            pod.stop()
        self.objects[first] = {'BATON_JOIN': '0'}
        self.nodes[0].create(self.objects).wait('startup')
        assert self.nodes[0].passes('liveness')
        assert not self.nodes[0].passes('readiness')
        for pod in self.nodes[1:]:
            pod.create(self.objects)
        for pod in self.nodes:
            pod.wait('readiness')
        del self.objects[first]

    def replace_second_node(self):
        second = self.nodes[1]
        second.stop()
        os.rename(second.mounts['/var/lib/baton'], second.lab.folder + '/lost')
        os.mkdir(second.mounts['/var/lib/baton'])
        second.create(self.objects).wait('startup')
        assert 'replaced node 2' in self.nodes[0].succeeds(
            'baton', 'member', 'replace', '2')
        second.wait('readiness')


def validators_find_mistakes(_lab):
    nodes = text_of('kubernetes/nodes.yaml')
    problems = checked('kubernetes', nodes.replace('minReadySeconds', 'minReady')
                       .replace('clusterIP: None', 'clusterIP: [None]'))
    equal('problems', len(problems['problems']), 2)


def files_are_valid(_lab):
    for name in chart.NAMES:
        assert chart.is_current(name), \
            name + ' differs from the chart: change deploy/helm, and run ./dev chart'
    # Debian's, which has the schema and needs no engine.
    subprocess.run(['/usr/bin/docker-compose', '--file',
                    ROOT + '/deploy/compose.yaml', 'config', '--quiet'],
                   check=True)


def kubernetes_runs(lab):
    """The first start, relays, a lost volume, and a restart of all pods."""
    cluster = Kubernetes(lab)
    cluster.found()
    for pod in cluster.relays:
        pod.create(cluster.objects).wait('startup')
        assert pod.passes('liveness')
        await_log(pod.process, 'mesh_address=%s:7501 ' % pod.host.address)
    leads_through(cluster.relays[0], '/etc/baton-secrets/keys.json')
    cluster.nodes[0].succeeds('baton', 'state', 'set', 'acme/bob', 'k', 'kept')
    cluster.replace_second_node()
    for pod in cluster.nodes:
        pod.stop()
    relay = cluster.relays[0]
    until('the relay misses the majority',
          lambda: relay.get(7401, '/readyz') == 503, SLOW)
    assert relay.passes('readiness'), 'pages reach no relay'
    for pod in cluster.nodes:
        pod.create(cluster.objects)
    cluster.nodes[1].wait('readiness')
    assert 'kept' in cluster.nodes[1].succeeds('baton', 'state', 'get',
                                               'acme/bob', 'k')


def compose_runs(lab):
    services = documents('yaml', text_of('compose.yaml'))[0]['services']
    default = dist.IMAGE_SETTINGS['Cmd']
    running = {}
    for name, host in network(lab, services).items():
        service = services[name]
        mounts = {path: lab.folder + '/' + volume for volume, path
                  in (one.split(':') for one in service['volumes'])}
        running[name] = Container(lab, name, host, mounts).start(
            [word.replace('$$', '$') for word
             in service.get('command', default)], service['environment'])
    for name, container in running.items():
        if 'healthcheck' in services[name]:
            container.succeeds(*services[name]['healthcheck']['test'][1:])
        port = int(services[name]['ports'][0].split(':')[-1])
        until(name + ' is ready', lambda one=container, port=port:
              one.get(port, '/readyz') == 200, SLOW)
        assert 'unknown_variable' not in container.process.said()
    running['node1'].succeeds('baton', 'status')
    # The manual's first page is opened as a file.
    leads_through(running['relay'], '/var/lib/baton/keys.json', Origin='null')


if __name__ == '__main__':
    if hosts.enter():
        SPACE = hosts.Space()
    run([validators_find_mistakes, files_are_valid, kubernetes_runs,
         compose_runs])
