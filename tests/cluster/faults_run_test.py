"""Short runs of ./dev faults with fixed seeds."""
import os
import subprocess
import sys

from lab import Skip, run

KINDS = 'cut-all,cut-majority,kill-leader,kill-client,power-cut,disk-fails'
# With this seed, each of them comes once. Most last 3 to 7 s, so they end just
# as relays and pages react to them.
USERS_SEED = '165009'
USERS_KINDS = ('takeover-cut,pause-relay,relay-off,relay-replaced,demote-cut,'
               'pause-all,shared-full,switch-user,block-tabs,set-clock,'
               'kill-tabs,handoff-paused,tabs-off')
TOOL = os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(
    __file__))), 'fault', 'faults.py')


def passes(*arguments):
    made = subprocess.run(
        [sys.executable, TOOL, *arguments],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    print(made.stdout)
    if made.returncode == 3:
        raise Skip(made.stdout.splitlines()[-2].partition(';')[0])
    lines = made.stdout.splitlines()
    assert made.returncode == 0, next(
        (line for line in lines if line.startswith(('BROKEN', 'faults'))),
        lines[-1])


def promises_hold(_lab):
    passes('--minutes', '2.6', '--seed', '1', '--only', KINDS)


def promises_hold_in_pages(_lab):
    passes('--users', '3', '--minutes', '1.32', '--seed', USERS_SEED,
           '--only', USERS_KINDS)


def promises_hold_in_browsers(_lab):
    passes('--pages', 'chromium', '--minutes', '0.1', '--seed', '1',
           '--only', 'reload-tab,offline-reload,kill-relays')


def progress_under_lasting_faults(_lab):
    passes('--lasting', '--seed', '1', '--rounds', '2', '--hold', '8',
           '--only', 'hung-leader,forgotten')


def each_key_finishes_once(_lab):
    passes('--keys', '20', '--seed', '1')


if __name__ == '__main__':
    run([promises_hold, promises_hold_in_pages, promises_hold_in_browsers,
         progress_under_lasting_faults, each_key_finishes_once])
