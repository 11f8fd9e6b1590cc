"""A Redis server for tests, and two relays that it connects."""
import os
import re
import subprocess

import wire
from gateway import Pair
from lab import equal, free_port, until

REDIS = 'redis-server'


class Server:
    def __init__(self, lab, *settings, host='127.0.0.1', port=None, prefix=(),
                 program=REDIS):
        self.program = program
        self.lab = lab
        self.prefix = list(prefix)
        self.host = host
        self.port = port or free_port()
        self.folder = os.path.join(lab.folder,
                                   'redis-%s-%d' % (host, self.port))
        os.mkdir(self.folder)
        self.settings = settings + (
            () if '--sentinel' in settings else ('--save', ''))
        self.process = None

    def start(self):
        self.process = self.lab.spawn('redis-server', self.prefix + [
            self.program, *self.settings, '--bind', self.host,
            '--port', str(self.port), '--dir', self.folder],
            os.path.join(self.folder, 'log'))
        until('Redis is there', lambda: self.said('ping') == 'PONG')
        return self

    def said(self, *words):
        return subprocess.run(
            ['redis-cli', '-h', self.host, '-p', str(self.port), *words],
            text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            check=False).stdout.strip()

    def url(self, user='', path='/lab'):
        host = '[%s]' % self.host if ':' in self.host else self.host
        return 'redis://%s%s:%d%s' % (user, host, self.port, path)

    def allow(self, *rules: str) -> None:
        """Gives the user `relay` the manual's rights, and then these."""
        with open(os.path.join(wire.ROOT, 'docs/reference/redis.md'),
                  encoding='utf-8') as file:
            words = re.search(r'ACL SETUSER relay (.*)', file.read())[1].split()
        equal('ACL', self.said('acl', 'setuser', 'relay', 'reset', *words,
                               *rules), 'OK')

    def channels(self) -> list[str]:
        """The prefixes that have subscribers."""
        return sorted(name.rsplit(':', 1)[0] for name
                      in self.said('pubsub', 'shardchannels').split())


def pair_by(lab, *urls):
    """Returns two relays. They share one URL, or have one each."""
    return Pair(lab, lab.cluster(size=1), {'backplane': urls[0]},
                {'backplane': urls[-1]})
