"""Runs commands, and accounts for their CPU time, which depends far less on
the machine's load than elapsed time does."""
import math
import os
import subprocess
import threading
from typing import NamedTuple

from commands import ROOT


class Stopped(Exception):
    """The budget is used up, or the user has pressed Ctrl-C."""


class Finished(NamedTuple):
    code: int
    output: str
    seconds: float


class Budget:
    """The CPU time that all threads may spend together."""

    def __init__(self, seconds: float = math.inf) -> None:
        self.seconds = seconds
        self.used = 0.0
        self.lock = threading.Lock()

    def stop(self) -> None:
        self.seconds = 0

    def run(self, arguments: list[str],
            env: dict[str, str] | None = None) -> Finished:
        if self.used >= self.seconds:
            raise Stopped
        # Ctrl-C must not reach the command, whose death would look like a bug.
        with subprocess.Popen(
                arguments, cwd=ROOT, env=env, stdout=subprocess.PIPE,
                stderr=subprocess.STDOUT, errors='replace',
                process_group=0) as process:
            assert process.stdout
            output = process.stdout.read()
            _, status, usage = os.wait4(process.pid, 0)
            process.returncode = os.waitstatus_to_exitcode(status)
        seconds = usage.ru_utime + usage.ru_stime
        with self.lock:
            self.used += seconds
        return Finished(process.returncode, output, seconds)
