"""Test processes that run at the same time never get the same port."""
import os
import subprocess
import sys

from lab import Lab, equal, run
from ports import free_port

PORTS_N = 500
OTHERS = (
    [sys.executable, '-B', '-c', 'from ports import free_port\n'
     f'for _ in range({PORTS_N}): print(free_port())'],
    ['node', '--input-type=module', '-e',
     'import { freePort } from "../../examples/kit/ports.mjs";'
     f'for (let i = 0; i < {PORTS_N}; i++) console.log("" + await freePort())'])


def processes_share_no_port(_lab: Lab) -> None:
    ours = {free_port() for _ in range(PORTS_N)}
    for command in OTHERS:
        theirs = subprocess.check_output(
            command, cwd=os.path.dirname(os.path.abspath(__file__))).split()
        equal('different ports', len(ours | set(map(int, theirs))), 2 * PORTS_N)


if __name__ == '__main__':
    run([processes_share_no_port])
