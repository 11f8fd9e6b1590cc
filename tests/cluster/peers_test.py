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
import goals
import pages
import server_works
import servers
import stores
from contestants import Sizes, output_of, own_counters
from lab import BIN, Lab, equal, run
from wire import ROOT


# No figure counts here, so these groups run at the same time. They leave out
# `alive`, `kill` and the works of edges.py, which run by the clock, and
# `lookup`, which is `leader` with other numbers. `crowd` has its own case.
GROUPS = (('memory', 'restart'), ('relay',),
          ('open', 'one', 'leader', 'succession', 'watchers'))


def run_briefly(lab: Lab, works: tuple[str, ...],
                peer: str = 'Redis') -> list[compare.Result]:
    out = os.path.join(lab.folder, works[0] + '.json')
    only = ','.join(works)
    said = output_of([sys.executable, compare.__file__, 'quick', '--beside',
                      peer, '--only', only, '--percent', '0.2',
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


def compares_a_crowd_with_valkey(lab: Lab) -> None:
    row, = run_briefly(lab, ('crowd',), 'Valkey')
    assert row['baton'] > 0, row
    equal('goal', (row['peer'], row['target_ratio']),
          (None, None) if stores.Valkey.lacks() else ('Valkey', 0.8))


def measures_servers(lab: Lab) -> None:
    """The loads themselves fail at a wrong answer, and unless each watcher gets
    each change once. The rivals take part if this machine has them."""
    out = os.path.join(lab.folder, 'servers.json')
    said = output_of([
        'env', 'BATON_BIN=' + BIN, sys.executable, servers.__file__,
        '--rounds', '1', '--turns', '2', '--scopes', '4', '--watchers', '3',
        '--callers', '3', '--seconds', '0.05', '--locks', '5', '--hold', '0.3',
        '--out', out])
    with open(out, encoding='utf-8') as file:
        rounds = json.load(file)
    equal('samples', [rounds[work][0]['baton_%stotal' % row] for work, row in (
        ('succession', ''), ('watching', 'steady_'), ('watching', 'burst_'),
        ('locking', 'alone_'), ('locking', 'contended_'))],
          [8, 12, 12, 150, 150])
    equal('locks', [rounds['holding'][0][language + '_kept']
                    for language in server_works.HOLDERS], [5, 5, 5])
    for row in servers.rows_for(5):
        found, = rounds[row.work]
        assert found[row.ours] > 0 or row.ours.endswith('_percent'), row
        assert '| %s |' % row.text.format(**found) in said, (row, said)
        if row.work == 'calling':
            assert found[row.theirs] > 0, row


def servers_face_etcds_faster_way(_lab: Lab) -> None:
    def round_of(baton: int, resign: int, close: int) -> goals.Found:
        found: goals.Found = {'scopes': 100, 'etcd': '3.5'}
        for way, us in (('baton', baton), ('resign', resign), ('close', close)):
            found |= server_works.named(way, dict.fromkeys(
                ('p50_us', 'p99_us', 'cpu_us'), us))
        return found | server_works.faster_way(found)
    row = next(row for row in servers.rows_for(1) if row.work == 'succession')
    rounds = [round_of(1, 4, 8), round_of(3, 9, 6)]
    equal('ratios', goals.cells(row, rounds)[4:],
          ['0.375 (0.25 to 0.5)', 'at most 0.5', 'yes'])


def the_chart_leads_with_the_libraries(_lab: Lab) -> None:
    """The chart finds its rows by their texts."""
    rows = servers.rows_for(1)
    found = {name: size for name, (size, _) in servers.SIZES.items()}
    found |= {key: 2 for row in rows for key in (row.ours, row.theirs) if key}
    found |= {language + '_client': 'rival 1'
              for language in server_works.LANGUAGES}
    table = pages.dated(goals.table(rows, dict.fromkeys(
        servers.WORKS, [dict(found, etcd='3', valkey='9')])), 'then')
    equal('bars', [list(bars) for bars
                   in pages.library_section(table).panels.values()], [
        ['Baton', 'rival'], ['Baton', 'rival', 'etcd'],
        ['Baton, asyncio', 'rival, asyncio', 'Baton, threads',
         'rival, threads'],
        ['Baton, 1 client', 'etcd, 1 client', 'Baton, 16 clients',
         'etcd, 16 clients']])
    picture = pages.chart_of(pages.stored(), table, compare.titles())
    assert picture.index('its library') < picture.index('Pipelined reads')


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


def pages_refuse_a_trial(lab: Lab) -> None:
    """A quick run has no date, and neither has a run with a failure."""
    path = os.path.join(lab.folder, 'part.json')
    compare.save(path, compare.compare([{'Baton': {'open': 1.0}}]))
    try:
        compare.write_table(path)
    except SystemExit as refusal:
        assert 'without a failure' in str(refusal), refusal
    else:
        raise AssertionError('the pages were written')


def a_run_replaces_whole_works(_lab: Lab) -> None:
    """No figure of an older run stays beside Baton's new one."""
    old, new = (pages.dated(compare.table(compare.compare([found])), day)
                for day, found in (
        ('Monday', {'Baton': {'one': 1, 'crowd': 2}, 'etcd': {'one': 3},
                    compare.PLAIN: {'crowd': 4}, 'Valkey': {'crowd': 5}}),
        ('Tuesday', {'Baton': {'crowd': 6}, 'Valkey': {'crowd': 7}})))
    table = pages.merged(old, new, ('one', 'crowd'))
    equal('lines', [(line.run, *line.cells[1:])
                    for line in pages.lines_of(table)],
          [('Monday', '1.00 ms', 'etcd', '3.00 ms'),
           ('Tuesday', '6/s', 'Valkey', '7/s')])
    for words, caption in (
            ({'one': ''}, 'one run: Monday.'),
            ({'one': '', 'crowd': 'many'}, '2 runs: Monday, Tuesday.')):
        assert caption in pages.quote(table, words, compare.titles()), words


def quotes_name_the_versions(_lab: Lab) -> None:
    table = compare.table([dict(one, version='3.5') for one in compare.compare([
        {'Baton': {'open': 1, 'one': 2}, 'etcd': {'one': 3},
         'Redis': {'open': 4}, compare.PLAIN: {'open': 5}}])])
    table = pages.dated(table, 'then')
    equal('quote', pages.quote(table, {'open': 'many', 'one': 'one'},
                               compare.titles()).splitlines(),
          ['| work | Baton | etcd 3.5 | Redis 3.5, one node |',
           '| --- | --- | --- | --- |', '| many | 1/s |  | 4/s |',
           '| one | 2.00 ms | 3.00 ms |  |', '',
           'Measured in one run: then.'])


def judges_an_apps_calls(_lab: Lab) -> None:
    """A goal for a ratio is neither met nor missed without the peer."""
    row = goals.Row('room', 'rate', 'ours', '/s', least=1, theirs='theirs',
                    peer='Bun {bun}')
    rounds = [{'ours': ours, 'theirs': theirs, 'bun': '1.3'}
              for ours, theirs in ((1, 2), (8, 4), (9, 10))]
    equal('ratio', goals.cells(row, rounds), [
        'rate', '8/s', 'Bun 1.3', '4/s', '0.9 (0.5 to 2)', 'at least 1', 'no'])
    equal('no peer', goals.cells(row, [{'ours': 5}])[-2:], ['', ''])
    equal('limit', goals.cells(goals.Row('encrypt', 'lost', 'ours', '', 0),
                               [{'ours': 0}])[-2:], ['at most 0', 'yes'])


def quotes_are_current(_lab: Lab) -> None:
    table, libraries = pages.stored(), pages.stored(pages.SERVERS_BEGIN)
    for path, words in pages.QUOTES.items():
        equal(path, pages.parts(path)[1],
              pages.quote(table, words, compare.titles()))
    equal('servers', pages.parts(pages.MANUAL, pages.SERVERS_BEGIN)[1],
          servers.quote(libraries))
    equal('apps', pages.parts(pages.MANUAL, apps.BEGIN)[1],
          apps.quote(pages.stored(apps.BEGIN)))
    with open(os.path.join(ROOT, pages.CHART), encoding='utf-8') as file:
        equal('chart', file.read(),
              pages.chart_of(table, libraries, compare.titles()))


if __name__ == '__main__':
    run([compares_with_redis, compares_a_crowd_with_valkey, measures_servers,
         servers_face_etcds_faster_way, the_chart_leads_with_the_libraries,
         counts_rounds, more_can_be_better, judges_limits,
         leaves_out_unusable_figures, fewer_sessions_meet_no_limit,
         pages_refuse_a_trial, a_run_replaces_whole_works,
         quotes_name_the_versions, judges_an_apps_calls, quotes_are_current])
