"""The comparison with other services: it runs, and computes the right ratios."""
import json
import math
import os
import sys
from concurrent.futures import ThreadPoolExecutor

sys.path[:0] = [os.path.join(os.path.dirname(os.path.abspath(__file__)),
                             '..', 'bench', name) for name in ('apps', 'peers')]
import apps
import compare
import pages
import servers
from contestants import Sizes, output_of, own_counters
from lab import BIN, Lab, equal, run
from wire import ROOT


# No figure counts here, so these groups run at the same time. They leave out
# `alive`, `kill` and the works of edges.py, which run by the clock, and
# `lookup` and `crowd`, which are `leader` with other numbers.
GROUPS = (('memory', 'restart'), ('relay',),
          ('open', 'one', 'leader', 'succession', 'watchers'))


def run_briefly(lab: Lab, works: tuple[str, ...]) -> list[compare.Result]:
    out = os.path.join(lab.folder, works[0] + '.json')
    only = ','.join(works)
    said = output_of([sys.executable, compare.__file__, 'quick', '--beside',
                      'Redis', '--only', only, '--percent', '0.2',
                      '--out', out])
    with open(out, encoding='utf-8') as file:
        rows = json.load(file)['rows']
    assert all(one['work'] in said for one in rows), said
    return rows


def compares_with_redis(lab):
    with ThreadPoolExecutor() as pool:
        parts = pool.map(lambda works: run_briefly(lab, works), GROUPS)
    rows = sorted((one for part in parts for one in part),
                  key=lambda one: list(compare.ROWS).index(one['row']))
    found = [(one['row'], one['peer']) for one in rows]
    # A folder in memory writes to no disk.
    if own_counters(lab.folder):
        equal('rows of the disk', [one for one in found if one[0] == 'bytes'],
              [('bytes', None), ('bytes', 'Redis')])
    equal('other rows', [one for one in found if one[0] != 'bytes'], [
        ('open', 'Redis'), ('one', 'Redis'), ('leader', 'Redis'),
        ('succession', None), ('relay', None), ('revoke', None),
        ('memory', None), ('memory', 'Redis'), ('resident', None),
        ('resident', 'Redis'), ('restart', None), ('watchers', None)])
    for one in rows:
        assert one.keys() >= {'work', 'peer', 'baton', 'other', 'unit', 'ratio',
                              'target_ratio', 'met'}, one
        assert one['baton'] > 0, one
        if one['peer']:
            assert one['other'] > 0, one
            equal('ratio', one['ratio'], one['baton'] / one['other'])


def measures_servers(lab: Lab) -> None:
    """The load itself fails unless each watcher gets each change once."""
    out = os.path.join(lab.folder, 'servers.json')
    said = output_of(['env', 'BATON_BIN=' + BIN, sys.executable,
                      servers.__file__, '--alone', '--rounds', '1', '--turns',
                      '2', '--scopes', '4', '--watchers', '3', '--out', out])
    with open(out, encoding='utf-8') as file:
        rows = json.load(file)
    equal('samples', [(row['work'], row['rounds'][0]['total']) for row in rows],
          [('succession', 8), ('watching', 12), ('watching', 12),
           ('locking', 200), ('locking', 200)])
    assert all('| Baton | %s |' % row['how'] in said for row in rows), said


def servers_face_etcds_faster_way(_lab: Lab) -> None:
    found = {run: [{'p99_us': p99} for p99 in rounds] for run, rounds in (
        (servers.LEAD, (1, 3)), (servers.RESIGN, (4, 9)),
        (servers.CLOSE, (8, 6)))}
    equal('ratios', servers.ratios(found, servers.RESIGN, servers.CLOSE),
          [0.25, 0.5])


def counts_rounds(_lab):
    """The ratio is the median of the rounds' ratios, not that of the medians,
    because a busy machine slows a whole round."""
    rounds = [{'Baton': {'one': 1.0}, 'etcd': {'one': 4.0}},
              {'Baton': {'one': 3.0}, 'etcd': {'one': 5.0}},
              {'Baton': {'one': 9.0}, 'etcd': {'one': 10.0}, 'Redis': {}}]
    found, = compare.compare(rounds)
    equal('ratio', [found[key] for key in ('ratio', 'least', 'most')],
          [0.6, 0.25, 0.9])
    equal('figures', (found['baton'], found['other']), (3.0, 5.0))
    equal('goal', (found['target_ratio'], found['met']), (0.5, False))


def more_can_be_better(_lab):
    found, = compare.compare([{'Baton': {'open': 100.0},
                               'etcd': {'open': 10.0}}])
    equal('goal', (found['target_ratio'], found['met']), (10, True))


def judges_limits(_lab: Lab) -> None:
    """A limit needs no peer. Later rounds lack the works that store."""
    found = compare.compare([
        {'Baton': {'bytes': 351.0, 'memory': 450.0, 'restart': 1.5},
         'etcd': {'restart': 3.0}},
        {'Baton': {'bytes': 351.0}, 'etcd': {}}])
    equal('goals', [(one['row'], one['peer'], one['target'], one['met'])
                    for one in found],
          [('bytes', None, 350, False), ('memory', None, 450, True),
           ('restart', None, 1, False), ('restart', 'etcd', None, None)])
    equal('table', compare.table(found).splitlines()[-2:], [
        '| restart with 1,000,000 sessions, until the node serves | 1.50 s '
        '|  |  |  | at most 1 s | no | `--only restart` |',
        '|  |  | etcd | 3.00 s | 0.5 (0.5 to 0.5) |  |  |  |'])


def leaves_out_unusable_figures(_lab: Lab) -> None:
    """A figure below its instrument's resolution says nothing, on either
    side."""
    good = {'Baton': {'memory': 400.0}, 'Redis': {'memory': 200.0}}
    for figure in (0.0, -2.0, math.inf, math.nan):
        theirs = dict(good, Redis={'memory': figure})
        ours = dict(good, Baton={'memory': figure})
        for rounds, expected in (
                ([theirs], [(None, None)]), ([ours], []),
                ([theirs, good, ours], [(None, None), ('Redis', 2.0)])):
            found = compare.compare(rounds)
            equal(rounds, [(one['peer'], one['ratio']) for one in found],
                  expected)
            equal('lines', len(compare.table(found).splitlines()),
                  2 + len(expected))


def fewer_sessions_meet_no_limit(_lab: Lab) -> None:
    found, = compare.compare([{'Baton': {'restart': 0.1}}], Sizes.quick(0.2))
    assert '50,000 sessions' in found['work'], found
    equal('goal', (found['target'], found['met']), (1, None))


def pages_refuse_a_part_of_a_run(lab: Lab) -> None:
    path = os.path.join(lab.folder, 'part.json')
    compare.save(path, compare.compare([{'Baton': {'open': 1.0}}]))
    try:
        compare.write_table(path)
    except SystemExit as refusal:
        assert 'lacks bytes, one' in str(refusal), refusal
    else:
        raise AssertionError('the pages were written')


def quotes_name_the_versions(_lab: Lab) -> None:
    table = compare.table([dict(one, version='3.5') for one in compare.compare([
        {'Baton': {'open': 1, 'one': 2}, 'etcd': {'one': 3},
         'Redis': {'open': 4}, compare.PLAIN: {'open': 5}}])])
    equal('quote', pages.quote(table, {'open': 'many', 'one': 'one'},
                               compare.titles()).splitlines(),
          ['| work | Baton | etcd 3.5 | Redis 3.5, one node |',
           '| --- | --- | --- | --- |', '| many | 1/s |  | 4/s |',
           '| one | 2.00 ms | 3.00 ms |  |'])


def judges_an_apps_calls(_lab: Lab) -> None:
    """A goal for a ratio is neither met nor missed without the peer."""
    row = apps.Row('room', 'rate', 'ours', '/s', least=1, theirs='theirs',
                   peer='Bun {bun}')
    rounds = [{'ours': ours, 'theirs': theirs, 'bun': '1.3'}
              for ours, theirs in ((1, 2), (8, 4), (9, 10))]
    equal('ratio', apps.cells(row, rounds), [
        'rate', '8/s', 'Bun 1.3', '4/s', '0.9 (0.5 to 2)', 'at least 1', 'no'])
    equal('no peer', apps.cells(row, [{'ours': 5}])[-2:], ['', ''])
    equal('limit', apps.cells(apps.Row('encrypt', 'lost', 'ours', '', 0),
                              [{'ours': 0}])[-2:], ['at most 0', 'yes'])


def quotes_are_current(_lab: Lab) -> None:
    table = pages.parts(pages.PAGE)[1]
    for path, words in pages.QUOTES.items():
        equal(path, pages.parts(path)[1],
              pages.quote(table, words, compare.titles()))
    with open(os.path.join(ROOT, pages.CHART), encoding='utf-8') as file:
        equal('chart', file.read(), pages.chart_of(table, compare.titles()))


if __name__ == '__main__':
    run([compares_with_redis, measures_servers,
         servers_face_etcds_faster_way, counts_rounds,
         more_can_be_better, judges_limits,
         leaves_out_unusable_figures, fewer_sessions_meet_no_limit,
         pages_refuse_a_part_of_a_run, quotes_name_the_versions,
         judges_an_apps_calls, quotes_are_current])
