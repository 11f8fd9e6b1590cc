"""Shell commands under `baton elect` and `baton once`, which a test steers."""
import os
import pathlib

from lab import BIN, Cluster, Lab, Process, until

# `note` adds a line to the test's log, and `await` waits for Commands.allow().
TOOLS = '''
cd "$0"
note() { echo "$@" >> notes; }
await() { until [ -e "$1" ]; do sleep 0.1; done; }
'''


class Commands:
    def __init__(self, lab: Lab, cluster: Cluster) -> None:
        self.lab = lab
        self.cluster = cluster
        self.folder = pathlib.Path(lab.folder)
        (self.folder / 'notes').touch()

    def start(self, arguments: str, script: str, **env: str) -> Process:
        process: Process = self.lab.background(
            self.cluster, *arguments.split(), '--', 'sh', '-c', TOOLS + script,
            self.folder,
            env={'PATH': os.path.abspath(BIN) + ':' + os.environ['PATH'],
                 'BATON_ENDPOINTS': self.cluster.endpoints(),
                 'TMPDIR': str(self.folder), **env}).process
        return process

    def notes(self) -> list[str]:
        return (self.folder / 'notes').read_text().splitlines()

    def noted(self, line: str) -> None:
        until('the note %r' % line, lambda: line in self.notes(), 60)

    def allow(self, name: str) -> None:
        (self.folder / name).touch()

    def await_sessions(self, group: str, n: int) -> None:
        until('%d sessions' % n,
              lambda: len(self.lab.sessions(self.cluster, group)) == n)
