"""The Helm chart on a real API server (./dev chart --test), with the commands
of the manual.

No kubelet takes part. The pods that the server has accepted run as processes,
as in tests/cluster/deploy_test.py."""
import base64
import glob
import json
import os
import re
import subprocess
import sys

from roots import ROOT, output

import chart
import deploy_test
import hosts
import ws
from deploy_test import SLOW, Pod, network, write
from lab import BIN, clean_environment, equal, free_port, run, until

# Their manifests must take today's as an update.
RELEASED = ('def7b1d', 'e231f8b7', 'ac6df19c')
KINDS = 'configmap,secret,statefulset,deployment,networkpolicy,job'


class Server:
    """etcd and kube-apiserver on loopback."""

    def __init__(self, lab):
        self.lab = lab
        folder, token = lab.folder + '/server', os.urandom(16).hex()
        write(folder + '/tokens', token + ',admin,1,system:masters\n')
        output('openssl', 'genrsa', '-out', folder + '/key', '2048')
        etcd, peer, port = ('http://127.0.0.1:%d' % free_port(),
                            'http://127.0.0.1:%d' % free_port(), free_port())
        lab.spawn('etcd', [
            'etcd', '--data-dir', folder + '/etcd', '--listen-client-urls',
            etcd, '--advertise-client-urls', etcd, '--listen-peer-urls', peer,
            '--log-level', 'error'
        ], folder + '/etcd.log')
        lab.spawn('kube-apiserver', ['kube-apiserver'] + (
            '--etcd-servers {0} --bind-address 127.0.0.1 --secure-port {1} '
            '--advertise-address 127.0.0.1 --endpoint-reconciler-type none '
            '--cert-dir {2} --token-auth-file {2}/tokens '
            '--authorization-mode RBAC '
            '--service-account-key-file {2}/key '
            '--service-account-signing-key-file {2}/key '
            '--service-account-issuer baton '
            '--service-cluster-ip-range 10.96.0.0/24'
        ).format(etcd, port, folder).split(), folder + '/log')
        self.env = clean_environment({
            'KUBECONFIG': folder + '/config', 'HOME': folder,
            'PATH': BIN + ':' + os.environ['PATH']})
        write(
            folder + '/config',
            json.dumps({
                'apiVersion':
                'v1',
                'kind':
                'Config',
                'current-context':
                'c',
                'contexts': [{
                    'name': 'c',
                    'context': {
                        'cluster': 'c',
                        'user': 'u'
                    }
                }],
                'users': [{
                    'name': 'u',
                    'user': {
                        'token': token
                    }
                }],
                'clusters': [{
                    'name': 'c',
                    'cluster': {
                        'server': 'https://127.0.0.1:%d' % port,
                        'certificate-authority': folder + '/apiserver.crt'
                    }
                }]
            }))
        os.chmod(folder + '/config', 0o600)
        until(
            'the API server', lambda: ':%d ' % port in output('ss', '-Hltn') and
            self.shell('kubectl get --raw /readyz').returncode == 0, 4 * SLOW)
        os.symlink(ROOT + '/deploy', lab.folder + '/deploy')

    def shell(self, script):
        return subprocess.run(['sh', '-ec', script], cwd=self.lab.folder,
                              env=self.env, capture_output=True, text=True,
                              timeout=4 * SLOW, check=False)

    def must(self, script):
        """Pod Security only warns about a workload, so a warning fails, too."""
        made = self.shell(script)
        assert made.returncode == 0 and 'Warning' not in made.stderr, \
            '%s: %s' % (script, made.stderr)
        return made.stdout

    def follow(self, page, words):
        """Runs the page's block of commands that has these words. Returns the
        commands that need running pods, without running them."""
        block, = [text for text in re.findall(
            r'```sh\n(.*?)```', chart.read(ROOT + '/docs/' + page), re.DOTALL)
            if words in text]
        lines = block.replace('\\\n', '').splitlines()
        later = [line for line in lines if re.match(
            r'\s*(for .*; do$|done$)|\s*kubectl (exec|logs|rollout|wait|'
            'delete (configmap|pvc))', line)]
        self.must('\n'.join(line for line in lines if line not in later))
        return later

    def objects(self):
        found = {(one['kind'], one['metadata']['name']): one
                 for one in json.loads(
                     self.must('kubectl get --output json ' + KINDS))['items']}
        for (kind, _), one in found.items():
            if kind == 'Secret':
                one['data'] = {name: base64.b64decode(text).decode()
                               for name, text in one['data'].items()}
        return found

    def data(self):
        return {key: one.get('data') for key, one in self.objects().items()}

    def restrict(self, namespace):
        self.must(
            'kubectl create namespace {0}; kubectl label namespace {0} '
            'pod-security.kubernetes.io/warn=restricted'.format(namespace))


def admits(policy, port, labels, namespace_labels=None):
    """Evaluates a NetworkPolicy for a pod. `namespace_labels` is None for the
    policy's own namespace."""
    def selects(selector, has):
        return (selector.get('matchLabels', {}).items() <= has.items() and all(
            one['operator'] == 'In' and has.get(one['key']) in one['values']
            for one in selector.get('matchExpressions', [])))

    def is_source(peer):
        if 'namespaceSelector' in peer:
            return selects(peer['namespaceSelector'], namespace_labels or {})
        return namespace_labels is None and selects(peer['podSelector'], labels)

    return any(port in [one['port'] for one in rule['ports']]
               and ('from' not in rule or any(map(is_source, rule['from'])))
               for rule in policy['spec']['ingress'])


def check_policies(found):
    def labels(*key):
        return found[key]['spec']['template']['metadata']['labels']

    pods = {'node': (labels('StatefulSet', 'baton'),),
            'relay': (labels('Deployment', 'baton-relay'),),
            'admin': (labels('Deployment', 'baton-admin'),),
            'client': ({}, {'baton-client': 'true'}),
            'stranger': (labels('StatefulSet', 'baton'), {})}
    inside = ['node', 'relay', 'admin', 'client']
    for name, owner, port, expected in (('baton', 'node', 'peer', ['node']),
                                        ('baton', 'node', 'client', inside),
                                        ('baton', 'node', 'http', inside),
                                        ('baton-relay', 'relay', 'http',
                                         inside), ('baton-relay', 'relay',
                                                   'mesh', ['relay'])):
        policy = found['NetworkPolicy', name]
        equal('its pods', policy['spec']['podSelector']['matchLabels'],
              pods[owner][0])
        equal('%s admits to %s' % (name, port),
              [who for who, pod in pods.items() if admits(policy, port, *pod)],
              expected)


class Installation:
    def __init__(self, lab, server):
        found = server.objects()
        check_policies(found)
        names = ['baton-%d.nodes.baton.svc' % number for number in range(3)]
        at = network(lab, names + ['relay-a', 'relay-b', 'admin'])
        self.nodes = [Pod(lab, name.split('.')[0], at[name],
                          found['StatefulSet', 'baton']) for name in names]
        self.relays = [
            Pod(lab, name, at[name], found['Deployment', 'baton-relay'])
            for name in ('relay-a', 'relay-b')
        ]
        self.admin = Pod(lab, 'admin', at['admin'], found['Deployment',
                                                          'baton-admin'])
        self.server = server
        pods, data = self.nodes + self.relays, server.data()
        for pod in pods + [self.admin]:
            pod.create(data)
        for pod in pods:
            pod.wait('startup')
            pod.wait('readiness')
            assert pod.passes('liveness')
            assert 'unknown_variable' not in pod.process.said(
            ), pod.process.said()

    def perform(self, commands):
        for command in commands:
            inside = command.partition('kubectl exec deploy/baton-admin -- ')[2]
            if inside:
                self.admin.succeeds(*inside.split())
            elif command.startswith('kubectl delete configmap'):
                self.server.must(command)
            elif command.startswith('kubectl delete pvc'):
                pod = self.nodes[int(re.search(r'pod/baton-(\d)', command)[1])]
                pod.stop()
                output('rm', '-r', pod.mounts['/var/lib/baton'])
                os.mkdir(pod.mounts['/var/lib/baton'])
                pod.create(self.server.data())
            elif command.startswith('kubectl wait'):
                self.nodes[int(command[-1])].wait('startup')

    def restore(self):
        """Restores the first node's newest backup."""
        server, page = self.server, 'reference/kubernetes.md'
        commands = server.follow(page, 'restore.enabled=true')
        found = server.objects()
        equal('nodes', found['StatefulSet', 'baton']['spec']['replicas'], 0)
        for pod in self.nodes:
            pod.stop()
        jobs = [Pod(pod.lab, pod.name, pod.host,
                    found['Job', 'baton-restore-%d' % number]
                    ).create(server.data())
                for number, pod in enumerate(self.nodes)]
        newest = max(
            glob.glob(jobs[0].mounts['/var/backups/baton'] + '/*.snap'))
        copy = re.search(r"sh -c '(.*)'", '\n'.join(commands))[1]
        for job in jobs:
            job.succeeds('sh', '-c', '(%s) <%s' % (copy, newest))
        for job in jobs:
            equal(job.name, job.process.ended(SLOW), 0)
        server.env['GENERATION'] = re.search(
            r'^generation = (\d+)', jobs[0].process.said(), re.MULTILINE)[1]
        server.follow(page, 'restore.enabled=false')
        found = server.objects()
        self.nodes = [Pod(pod.lab, pod.name, pod.host,
                          found['StatefulSet', 'baton']).create(server.data())
                      for pod in self.nodes]


def the_manuals_cluster_runs(lab):
    """The first start, a tab, encrypted backups, a lost volume, a restore."""
    server = Server(lab)
    later = server.follow('operate/install.md', 'helm install')
    server.must(
        'kubectl label namespace baton '
        'pod-security.kubernetes.io/warn=restricted'
    )
    assert 'their own data.key' in server.shell(
        'helm upgrade baton deploy/helm --reuse-values '
        '--set nodes.dataKeySecret=other').stderr
    server.must('baton cert renew')
    server.follow('reference/kubernetes.md', 'kubectl replace')
    server.must(
        'helm upgrade baton deploy/helm --reuse-values --set backups.every=2s')
    cluster = Installation(lab, server)
    cluster.perform(later)
    secret = server.data()['Secret',
                           'baton-relay']['relay-users.secret'].strip()
    ws.Device(cluster.relays[0].host.address + ':7401',
              ws.token(secret.encode())).grant()
    cluster.admin.succeeds('baton', 'state', 'set', 'acme/needle', 'k', 'kept')
    for pod in cluster.nodes:
        files = pod.mounts['/var/backups/baton'] + '/*.snap'
        count = len(glob.glob(files))
        until('backups', lambda: len(glob.glob(files)) > count + 1, SLOW)
        assert subprocess.run(
            ['grep', '-rqs', 'needle',
             '%s/%s' % (lab.folder, pod.name)],
            check=False).returncode != 0, 'a name is in clear'
    cluster.perform(server.follow('reference/kubernetes.md', 'member replace'))
    cluster.nodes[1].wait('readiness')
    cluster.admin.succeeds('baton', 'health', '--wait', '30s')
    assert 'kept' in cluster.admin.succeeds('baton', 'state', 'get',
                                            'acme/needle', 'k')
    cluster.restore()
    cluster.admin.succeeds('baton', 'health', '--wait', '30s')
    assert 'kept' in cluster.admin.succeeds('baton', 'state', 'get',
                                            'acme/needle', 'k')
    server.follow('reference/kubernetes.md', 'generic baton-metrics')


def pod_templates(server):
    return {name: one['spec']['template']
            for (_, name), one in server.objects().items()
            if 'template' in one.get('spec', {})}


def check_values(server):
    """A value has its effect, or is refused."""
    template = 'helm template baton deploy/helm --set '
    for value, expected in (
            ('image=a/b:1', 'image: a/b:1'),
            ('image.registry=r,image.repository=b,image.tag=9', 'image: r/b:9'),
            ('podSecurityContext.runAsUser=1000680000', ': 1000680000'),
            ('securityContext.readOnlyRootFilesystem=false', 'system: false'),
            ('nodes.settings.memory-mb=9000', 'memory: 9000Mi'),
            ('nodes.resources.requests.memory=7.5Gi',
             'limits:\n              memory: 7.5Gi'),
            ('serviceMonitor.enabled=true', 'key: relay-http.token')):
        assert expected in server.must(template + value), value
    assert 'fsGroup:' not in server.must(
        template + 'podSecurityContext.fsGroup=')
    for name in ('replicaCount', 'nodes.storageClassName', 'image.name',
                 'securityContext.fsGroup', 'relays.resources.limit'):
        assert name.split('.')[-1] in server.shell(
            template + name + '=1').stderr, name
    for name in ('backups', 'backups.enabled', 'folders', 'nodes', 'relays'):
        assert 'The key %s has no value' % name in server.shell(
            template + name + '=null').stderr, name
    for name in ('relays.settings.issuer', 'nodes.settings.backup-dir',
                 'nodes.settings'):
        assert server.must(template + name + '=null') == server.must(
            template + 'admin=true'), name
    write(server.lab.folder + '/parent/Chart.yaml',
          'apiVersion: v2\nname: parent\nversion: 1.0.0\n')
    assert 'image: a/b:1' in server.must(
        'mkdir parent/charts; cp -r deploy/helm parent/charts/baton; '
        'helm template parent --set global.a=1,baton.enabled=true,'
        'baton.image=a/b:1')


def memory_limits(server):
    return server.must('kubectl get statefulset/baton deployment/baton-relay '
                       "--output 'jsonpath={..limits.memory}'").strip()


def check_upgrades(server, commit):
    """The released chart's values work, and more nodes restart no pod."""
    server.must('rm -rf released; mkdir released; '
                'git -C %s archive %s:deploy/helm | tar -xC released'
                % (ROOT, commit))
    upgrade = 'helm upgrade baton deploy/helm --reuse-values'
    for folders in ('true', 'false'):
        server.must('helm install baton ./released --set folders=%s,'
                    'nodes.resources.requests.memory=7.5Gi' % folders)
        limits = memory_limits(server)
        server.must(upgrade)
        equal('limits', memory_limits(server), limits)
        before = pod_templates(server)
        server.must(upgrade + " --set 'nodes.replicas=4,nodes.ids={1,2,3,4}'")
        equal('pods', pod_templates(server), before)
        server.must('helm uninstall baton')


def other_values_and_the_manifests_are_accepted(lab):
    server = Server(lab)
    server.must('helm lint --strict deploy/helm')
    check_values(server)
    for commit in RELEASED[1:]:  # the first one had no chart
        check_upgrades(server, commit)
    server.restrict('other')
    for values in (
            'admin=false,relays.replicas=0,backups.enabled=false,'
            'nodes.from=null',
            'nodes.replicas=5,backups.claim=shared,nodes.storageClass=fast,'
            'nodes.nodeSelector.disk=ssd,nodes.tolerations[0].operator=Exists,'
            'imagePullSecrets[0].name=pull,'
            'relays.from[0].ipBlock.cidr=192.0.2.0/24',
            'ingress.enabled=true,ingress.hosts={app.example},'
            'ingress.tls[0].secretName=tls,ingress.className=nginx,'
            'podAnnotations.a=b,relays.service.type=NodePort,' + ','.join(
                kind + value for kind in ('nodes.', 'relays.') for value in (
                    'podLabels.a=b', 'service.annotations.a=b',
                    'affinity.nodeAffinity=null', 'extraEnv[0].name=A',
                    'extraVolumes[0].name=tls',
                    'extraVolumes[0].secret.secretName=tls',
                    'extraVolumeMounts[0].name=tls',
                    'extraVolumeMounts[0].mountPath=/tls')),
            'folders=false,restore.enabled=true,'
            'restore.extraArgs={--without=4}',
            'folders=false,nodes.dataKeySecret=key,'
            'nodes.settings.election-ms=2000'
    ):
        server.must(
            "helm template baton deploy/helm --namespace other --set '%s' | "
            'kubectl apply --dry-run=server --validate=strict --filename -' %
            values)
    assert 'nodes.ids' in server.shell(
        'helm template baton deploy/helm --set folders=false,nodes.replicas=5'
    ).stderr
    server.restrict('baton')
    for name in chart.NAMES:
        path = 'deploy/kubernetes/' + name
        equal(path, chart.read(ROOT + '/' + path), chart.rendered(name))
        for commit in RELEASED:
            server.must('git -C %s show %s:%s | kubectl apply --filename -' %
                        (ROOT, commit, path))
    server.must('kubectl apply --validate=strict --filename deploy/kubernetes/')


if __name__ == '__main__':
    if not hosts.enter():
        sys.exit(0)
    deploy_test.SPACE = hosts.Space()
    run([the_manuals_cluster_runs, other_values_and_the_manifests_are_accepted])
