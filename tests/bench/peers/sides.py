"""The services of `./dev bench servers`, and the commands of their loads. Each
service starts in a lab of its own, and serves all runs."""
import contextlib
import functools
import json
import os
import subprocess
import sys
from typing import Any, Iterator

import edges
import stores
import wire
from contestants import PROGRAMS, Figures, Sizes, result_of, version_by
from gateway import backend_token
from lab import Lab
from secured import NAMESPACE, write_file

sys.path.append(os.path.join(wire.ROOT, 'tests/sdk'))
from workers import build_node  # noqa: E402

HERE = os.path.dirname(os.path.abspath(__file__))
BATON_LOAD = os.path.join(PROGRAMS, 'baton_load')
REDIS_LOAD = os.path.join(PROGRAMS, 'redis_load')
IOREDIS = os.path.join(wire.ROOT, 'tests/bench/node_modules/ioredis')
REDIS_PY = os.path.join(PROGRAMS, 'redis-py/usr/lib/python3/dist-packages')
PYTHON = ['PYTHONPATH=%s:%s' % (os.path.join(wire.ROOT, 'sdk/python'),
                                REDIS_PY),
          sys.executable, os.path.join(HERE, 'library_load.py')]
# These follow `env` and its variables. Go has a program for each service.
SCRIPTS = {'node': ['node', os.path.join(HERE, 'library_load.mjs')],
           'asyncio': [*PYTHON, 'asyncio'], 'threads': [*PYTHON, 'threads']}
WRONG_EVERY = 8  # one user in so many is verified with a wrong epoch

Plan = dict[str, Any]  # see `plan` in reads.go


@contextlib.contextmanager
def new_lab() -> Iterator[Lab]:
    lab = Lab()
    try:
        yield lab
    except BaseException:
        lab.print_logs(15)
        raise
    finally:
        lab.end()


def pid_flags(lab: Lab, front: int) -> list[str]:
    behind = [str(process.pid) for process in lab.processes
              if process.running() and process.pid != front]
    return ['-front', str(front), '-behind', ','.join(behind)]


def trusting(authority: str) -> list[str]:
    """Each runtime takes the CA from a variable, so clients need no option."""
    return ['env', 'SSL_CERT_FILE=' + authority,
            'NODE_EXTRA_CA_CERTS=' + authority]


def plan_file(lab: Lab, plan: Plan) -> str:
    return write_file(lab, 'plan.json', json.dumps(plan))


class BatonSide:
    """A secured cluster, and a relay with TLS."""

    def __init__(self, lab: Lab) -> None:
        subprocess.run(['go', 'build', '-o', BATON_LOAD, 'baton_load.go',
                        'servers.go', 'reads.go', 'load.go'],
                       cwd=HERE, check=True)
        build_node()
        self.lab = lab
        self.rig = edges.Relays(lab, Sizes.of(1), ())
        # All of the app's servers have one address here.
        self.relay = self.rig.serve(True, backend_requests_per_second=0)

    def program(self, language: str) -> list[str]:
        url = 'https://' + self.relay.address
        return [*trusting(self.rig.certificates.ca), 'BATON_RELAYS=' + url,
                'BATON_BACKEND_TOKEN=' + backend_token(ns=NAMESPACE),
                *SCRIPTS.get(language, [BATON_LOAD, '-endpoints', url])]

    def load(self, arguments: list[str]) -> Figures:
        """Runs a work of servers.go."""
        return result_of([*self.program('go'),
                          *pid_flags(self.lab, self.relay.pids[0]), *arguments])

    def command(self, language: str, work: str, plan: Plan) -> list[str]:
        return [*self.program(language), work, plan_file(self.lab, plan)]

    @functools.cached_property
    def leaders(self) -> list[dict[str, Any]]:
        """Gives each user a leader on a device with a name of its own, so that
        a load notices an answer about another user."""
        epochs = self.rig.secured.elect({
            group: 'device%d' % at for at, group in enumerate(edges.GROUPS)})
        return [{'user': group.partition('/')[2], 'device': 'device%d' % at,
                 'epoch': epoch, 'claimed': epoch + (at % WRONG_EVERY == 0)}
                for at, (group, epoch) in enumerate(epochs.items())]


class EtcdSide:
    """Clients connect to the leader, which saves them a hop."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.rig = stores.Etcd(lab, Sizes.of(1), ('succession',))

    def load(self, arguments: list[str]) -> Figures:
        at = self.rig.leads()
        return result_of(self.rig.command(
            '-clients', 1, *pid_flags(self.lab, self.rig.servers[at].pid),
            *arguments, at=at))

    def get(self, plan: Plan) -> Figures:
        return self.load(['get', plan_file(self.lab, plan)])


class ValkeySide:
    """One node. `clients` has the name and version of each language's client
    library, if this machine has it."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.rig = stores.Valkey(lab, Sizes.of(1), ())
        self.clients: dict[str, str] = {}
        for languages, name, path, command in (
                (['node'], 'ioredis', IOREDIS,
                 ['node', '-p', 'require("%s/package").version' % IOREDIS]),
                (['asyncio', 'threads'], 'redis-py', REDIS_PY,
                 ['env', *PYTHON[:2], '-c',
                  'import redis; print(redis.__version__)']),
                (['go'], 'go-redis', REDIS_LOAD, [REDIS_LOAD, 'version'])):
            if os.path.exists(path):
                self.clients |= dict.fromkeys(
                    languages, '%s %s' % (name, version_by(*command)))
            else:
                print('%s is left out: there is no %s' % (name, path))

    def get(self, language: str, plan: Plan) -> Figures:
        files = self.rig.certificates
        valkey = {'host': '127.0.0.1', 'port': int(self.rig.port),
                  'certificate': files.client}
        program = SCRIPTS.get(language) or stores.go_command(
            REDIS_LOAD, files, ['%(host)s:%(port)d' % valkey])
        return result_of([*trusting(files.ca), *program, 'get',
                          plan_file(self.lab, dict(plan, valkey=valkey))])
