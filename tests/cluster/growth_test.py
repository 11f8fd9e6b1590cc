"""The benchmark of growth: a small run gives all figures, and a picture."""
import json
import os
import subprocess
import sys
from xml.etree import ElementTree

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'bench'))
import growth
import million
import users
from lab import Lab, equal, run


def measures_and_draws(lab: Lab) -> None:
    out = os.path.join(lab.folder, 'growth.json')
    subprocess.run([sys.executable, growth.__file__, 'waits', 'browsers',
                    'devices', '--shrink', '200', '--rounds', '1', '--out', out],
                   stdout=subprocess.DEVNULL, check=True, timeout=300)
    with open(out, encoding='utf-8') as file:
        results = json.load(file)
    equal('situations', len(results['waits']['rows']), 21)
    equal('at a relay', len(results['browsers']['rows']), 7)
    for row in results['waits']['rows'] + results['browsers']['rows']:
        for waits in (row['read'], row['write'], row['disk']):
            assert 0 < waits['p99_us'] <= waits['longest_us'], row
    for row in results['devices']['rows']:
        assert row['read_us'] > 0 and row['write_us'] > 0, row
    # One panel's figures stand in for all: a cluster for each takes too long.
    results.update(dict.fromkeys(set(growth.PANELS), results['devices']))
    results['values'] = {'rows': [
        dict(row, size=size)
        for row, size in zip(results['devices']['rows'], (0, 1024))]}
    picture = ElementTree.fromstring(growth.picture(results))
    equal('panels', len(picture.findall('{*}g')), len(growth.PANELS) + 1)


def measures_users(lab: Lab) -> None:
    row = users.measure(lab, 1000)
    assert row['restart_s'] > 0 and row['peak_mib'] > 0, row


def measures_connected_users(_lab: Lab) -> None:
    table = subprocess.check_output(
        [sys.executable, million.__file__, '--shrink', '500'], text=True,
        timeout=300)
    rows = [line.strip('| ').split(' | ') for line in table.splitlines()[2:5]]
    equal('users, and connected ones', [row[:2] for row in rows],
          [['1,000', '50'], ['2,000', '50'], ['2,000', '100']])
    for waits in (cell.split() for row in rows for cell in row[7:9]):
        assert float(waits[0]) <= float(waits[2]) != 0, table


def a_stall_in_one_round_is_shown_apart(_lab: Lab) -> None:
    def figures(us: int) -> dict[str, int]:
        return {'p99_us': 1000, 'longest_us': us, 'loop_us': 500}
    rounds = [{'what': 'load', 'took_us': 2000000, 'read': figures(read),
               'write': figures(write), 'disk': figures(write - 5000)}
              for read, write in ((9000, 200000), (7000, 20000), (8000, 30000))]
    equal('cells', growth.cells(growth.medians(rounds)),
          ['load', '2.00 s', '1.0 ms', '8.0 ms', '1.0 ms', '30.0 ms', '0.5 ms',
           '200.0 ms', '195.0 ms'])


if __name__ == '__main__':
    run([measures_and_draws, measures_users, measures_connected_users,
         a_stall_in_one_round_is_shown_apart])
