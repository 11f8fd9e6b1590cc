"""Runs ./dev in tests, with a separate folder and separate ports."""
import json
import os
import subprocess
import sys
import time
from collections.abc import Callable
from typing import Any

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.append(os.path.join(ROOT, 'tests', 'cluster'))
from ports import free_offset  # noqa: E402

CLIENT_PORTS = (7201, 7202, 7203)
# Their folders in the data folder; that of baton dev is the last.
PARTS = ('n1', 'n2', 'n3', 'r1', 'r2', '.')
PATIENCE = 60.0


def wait_for(what: str, condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + PATIENCE
    while not condition():
        if time.monotonic() > deadline:
            raise AssertionError('%s: not within %d s' % (what, PATIENCE))
        time.sleep(0.02)  # tidy: sleeps, because all waiting is in this loop


class Dev:
    """./dev with a separate folder and separate ports."""

    def __init__(self, folder: str) -> None:
        self.offset = free_offset()
        self.data = os.path.join(folder, 'data')
        self.bin = os.environ['BATON_BIN']
        self.env = dict(os.environ, DEV_DATA=self.data, DEV_BIN=self.bin,
                        DEV_PORT_OFFSET=str(self.offset))

    def run(self, *arguments: str) -> tuple[int, str]:
        """Returns (exit code, output)."""
        made = subprocess.run(
            [os.path.join(ROOT, 'dev')] + list(arguments), env=self.env,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT, text=True, timeout=PATIENCE,
            check=False)
        return made.returncode, made.stdout

    def expect(self, code: int, *arguments: str) -> str:
        got, output = self.run(*arguments)
        if got != code:
            raise AssertionError('./dev %s: exit code %d, not %d: %s' % (
                ' '.join(arguments), got, code, output))
        return output

    def status(self) -> dict[str, Any]:
        endpoints = ','.join('127.0.0.1:%d' % (port + self.offset)
                             for port in CLIENT_PORTS)
        made = subprocess.run(
            [os.path.join(self.bin, 'baton'), '--endpoints', endpoints,
             '--json', 'status'], stdout=subprocess.PIPE, text=True,
            timeout=PATIENCE, check=True)
        return json.loads(made.stdout)

    def commit(self) -> int:
        return max(int(node.get('commit', 0))
                   for node in self.status()['nodes'])

    def pids(self) -> list[int]:
        found: list[int] = []
        for part in PARTS:
            path = os.path.join(self.data, part, 'pid')
            if os.path.exists(path):
                # It is empty for a moment while the part starts.
                with open(path, encoding='ascii') as file:
                    found += map(int, file.read().split())
        return found
