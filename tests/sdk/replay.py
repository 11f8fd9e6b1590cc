"""Replays the shared traces through the state machines of the Python library.
docs/internals/server-libraries.md describes their format."""
from __future__ import annotations

import copy
import json
import math
import pathlib
import re
import sys
from typing import Any

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / 'sdk/python'))
from baton._machine import lock, partitions, renewals, run  # noqa: E402

MACHINES: dict[str, Any] = {
    'lock': lock.LockMachine, 'partitions': partitions.PartitionsMachine,
    'renewals': renewals.RenewalsMachine, 'run': run.RunMachine}


def without_empty(value: Any) -> Any:
    if isinstance(value, list):
        return [without_empty(item) for item in value]
    if isinstance(value, dict):
        return {name: without_empty(field) for name, field in value.items()
                if field not in (None, 0, '', {}, math.inf)}
    return value


def parse(text: str) -> tuple[str, Any]:
    """Splits a name from the JSON that may follow it."""
    name, _, rest = text.strip().partition(' ')
    return name, json.loads(rest or '{}')


def steady_step(machine: Any, time: float, event: str, fields: Any) -> Any:
    """If a lock's shortcut takes the event, returns a copy of the machine after
    that shortcut, and the times of its actions."""
    if (not isinstance(machine, lock.LockMachine) or event != 'answered'
            or fields.get('crowded')):
        return None
    twin = copy.deepcopy(machine)
    times = twin.extend_steadily(time, fields['sent'], fields['roles'][0])
    return times and (twin, *times)


def memory_of(machine: Any) -> Any:
    return without_empty(dict(vars(machine), timing=vars(machine.timing),
                              _actions=None))


def replay(trace: str) -> None:
    steps = re.findall(r'^([^#\s]+) (.*)((?:\n .*)*)', trace, re.MULTILINE)
    for time, event, output in steps:
        name, fields = parse(event)
        if time == 'new':
            machine = MACHINES[name](**fields)
            continue
        shortcut = steady_step(machine, float(time), name, fields)
        found = [(action, without_empty(arguments)) for action, arguments
                 in machine.step(float(time), name, fields)]
        found.append((machine.state,
                      machine.wake_at if machine.wake_at < math.inf else {}))
        expected = [parse(line.strip().removeprefix('->'))
                    for line in output.strip().splitlines()]
        assert found == expected, f'{trace}\n\nat {time} {name}: {found}'
        if shortcut:
            twin, until, answer_by = shortcut
            assert (memory_of(twin), found[:-1]) == (memory_of(machine), [
                ('extend', {'until': until}),
                ('renew', dict(found[1][1], answer_by=answer_by))]), trace


if __name__ == '__main__':
    for file in sorted((HERE / 'traces').iterdir()):
        traces = file.read_text().split('\n\n')
        for one in traces:
            replay(one)
        print(f'{file.name}: {len(traces)} traces')
