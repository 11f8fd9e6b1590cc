"""Debian's Prometheus and promtool, which ./dev test unpacks into build/, and
the files in deploy/monitoring/."""
import http.client
import json
import os
import re
import shutil
import subprocess
import urllib.parse

import wire
from lab import PATIENCE, equal, free_port, until

MONITORING = os.path.join(wire.ROOT, 'deploy', 'monitoring')
PROGRAMS = os.path.join(wire.ROOT, 'build', 'prometheus', 'usr', 'bin')


def shipped(name):
    with open(os.path.join(MONITORING, name), encoding='utf-8') as file:
        return file.read()


def promtool(*arguments, stdin=''):
    """Returns (exit code, output)."""
    made = subprocess.run(
        [os.path.join(PROGRAMS, 'promtool'), *arguments], input=stdin,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        timeout=600, check=False)
    return made.returncode, made.stdout


class Prometheus:
    """Runs the sample configuration, with other targets and more often."""

    def __init__(self, lab, nodes, relays, probes):
        folder = os.path.join(lab.folder, 'prometheus')
        os.mkdir(folder)
        shutil.copy(os.path.join(MONITORING, 'alerts.yml'), folder)
        targets = [probes, relays, nodes]
        config = re.sub(r'targets: \[.*\]',
                        lambda _: 'targets: ' + json.dumps(targets.pop()),
                        shipped('prometheus.yml'))
        equal('targets without a job', targets, [])
        assert '.example' not in config, config
        with open(os.path.join(folder, 'prometheus.yml'), 'w',
                  encoding='utf-8') as file:
            file.write(config.replace('_interval: 15s', '_interval: 1s'))
        self.address = '127.0.0.1:%d' % free_port()
        self.process = lab.spawn('prometheus', [
            os.path.join(PROGRAMS, 'prometheus'), '--config.file', file.name,
            '--storage.tsdb.path', os.path.join(folder, 'data'),
            '--web.listen-address', self.address], os.path.join(folder, 'log'))
        until('Prometheus starts', lambda: not self.process.running()
              or 'Server is ready' in self.process.said(), 60)
        assert self.process.running(), self.process.said()

    def get(self, path, **parameters):
        connection = http.client.HTTPConnection(self.address, timeout=PATIENCE)
        try:
            connection.request('GET', '/api/v1/%s?%s' % (
                path, urllib.parse.urlencode(parameters)))
            answer = json.loads(connection.getresponse().read())
        finally:
            connection.close()
        assert answer['status'] == 'success', (parameters, answer)
        return answer['data']

    def query(self, expression):
        return self.get('query', query=expression)['result']

    def rules(self):
        return {rule['name']: rule for group in self.get('rules')['groups']
                for rule in group['rules']}
