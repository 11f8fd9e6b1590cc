"""A private PostgreSQL for tests, and sessions of psql."""
import os
import re
import select
import subprocess

import wire
from lab import Lab, Process, until

PATIENCE = 120


class Session:
    """One connection. psql replaces each :name in a statement by its value."""

    def __init__(self, lab: Lab, url: str, **values: object) -> None:
        log = os.path.join(lab.folder, 'psql-%d.log' % len(lab.processes))
        with open(log, 'wb') as file:
            self.psql = Process('psql', log, subprocess.Popen(
                [wire.ROOT + '/build/postgres/bin/psql', '--no-psqlrc',
                 '--quiet', '--no-align', '--tuples-only',
                 '--set=ON_ERROR_STOP=1', url], env={}, bufsize=0,
                stdin=subprocess.PIPE, stdout=file, stderr=file))
        lab.processes.append(self.psql)
        self.values = values
        self.offset = 0

    def send(self, sql: str, **values: object) -> None:
        """Starts the statements, which may then wait for a lock."""
        lines = ["\\set %s '%s'" % (name, repr(value).replace("'", "''"))
                 for name, value in (self.values | values).items()]
        self.offset = len(self.psql.said())
        self.psql.popen.stdin.write(
            '\n'.join([*lines, sql, '\\echo rows: :ROW_COUNT\n']).encode())

    def result(self) -> tuple[int, str]:
        """Returns the last statement's number of rows, and the output."""
        def answer() -> re.Match[str] | None:
            assert self.psql.running(), self.psql.said()
            return re.match(r'(.*?)\n?rows: (\d+)\n',
                            self.psql.said()[self.offset:], re.S)
        found = until('PostgreSQL answers', answer, PATIENCE)
        return int(found[2]), found[1]

    def run(self, sql: str, **values: object) -> tuple[int, str]:
        self.send(sql, **values)
        return self.result()


class Server:
    """Runs within a `with`, which gives the database's URL."""

    def __enter__(self) -> str:
        self.keeper = subprocess.Popen(
            [wire.ROOT + '/examples/kit/postgres.sh'], text=True,
            stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        ready = select.select([self.keeper.stdout], [], [], PATIENCE)[0]
        url = ready and self.keeper.stdout.readline().strip()
        assert url, 'PostgreSQL does not start'
        return url

    def __exit__(self, *_: object) -> None:
        self.keeper.communicate(timeout=PATIENCE)
        assert self.keeper.returncode == 0, 'PostgreSQL does not stop'
