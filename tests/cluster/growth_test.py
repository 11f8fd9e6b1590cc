"""The benchmark of growth: a small run gives all figures, and a picture."""
import json
import os
import subprocess
import sys
from xml.etree import ElementTree

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)),
                                '..', 'bench'))
import growth
from lab import Lab, equal, run


def measures_and_draws(lab: Lab) -> None:
    out = os.path.join(lab.folder, 'growth.json')
    subprocess.run([sys.executable, growth.__file__, 'waits', 'devices',
                    '--shrink', '200', '--out', out],
                   stdout=subprocess.DEVNULL, check=True, timeout=300)
    with open(out, encoding='utf-8') as file:
        results = json.load(file)
    equal('situations', len(results['waits']['rows']), 18)
    for row in results['waits']['rows']:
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
    equal('panels', len(picture.findall('{*}g')), len(growth.PARTS))


if __name__ == '__main__':
    run([measures_and_draws])
