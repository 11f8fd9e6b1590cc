"""The table of all tests. rows.py describes its columns.

Each test is in one tier:

    quick   ./dev test. It builds one variant, without sanitizers, and needs no
            browser, third-party server or second compiler.
    full    ./dev test --all: sanitizers, linters, real clusters, browsers and
            earlier releases. CI runs it too, but see rotation.py.
    soak    ./dev soak: further seeds, trial runs of the benchmarks, and the
            static analyzer on sources that haven't changed recently.

Unit, script, fuzz, scenario and cluster tests are found by their file names,
and need an entry here only if they differ from the others of their kind."""
import dataclasses
import glob
import os
import re
import sys
from argparse import Namespace
from pathlib import Path
from typing import Any

import line_coverage
from results import read_cmocka, read_exit_code
from rows import CORES, FULL, QUICK, SOAK, Test
from tidy import catalog

ROOT = catalog.ROOT
PYTHON = sys.executable

# These unit tests compute for a long time and use no real clock.
LONG_UNIT_TESTS = '''
    election_random_test raft_random_test ranking_test registry_random_test
    rows_test group_cache_random_test hub_random_test turn_bounds_test
    sim_linear_test store_bundle_test store_crash_test store_fault_test
    store_images_test partitions_test store_layers_test codec_bounds_test
'''.split()
# They run only in the full tier, and so do those that wait long or start Redis.
FULL_UNIT_TESTS = LONG_UNIT_TESTS + '''
    backplane_test redis_test client_right_test node_load_test
'''.split()

# These cluster tests put no load on the nodes. They also run in the quick tier
# as smoke/NAME, and with sanitizers as sanitized/NAME.
SMOKE_TESTS = '''
    admin_test format_test http_rules_test named_roles_test relay_edge_test
    relay_shared_test slots_test
'''.split()

CHROMIUM = ['browser chromium', 'modules tests/browser']
# These tests pack the libraries, and install them in apps with npm.
PACKS: dict[str, Any] = {'lock': 'packages', 'online': True}

# How the tests in tests/cluster/ differ from the default.
CLUSTER: dict[str, dict[str, Any]] = {
    'alerts_test': {'needs': ['prometheus']},
    'causes_test': {'needs': ['fault_tools'], 'cores': 1},
    'disk_test': {'cores': 1},
    'diagnosis_test': {'tier': SOAK, 'needs': ['fault_tools'], 'seconds': 1800},
    'deploy_test': {'needs': ['fault_tools', 'deploy_tools',
                              'modules tests/deploy']},
    'faults_run_test': {'needs': ['fault_tools', 'sdk', *CHROMIUM],
                        'targets': ['faults']},
    'first_start_test': {'needs': ['fault_tools']},
    'growth_test': {'tier': SOAK, 'targets': ['bench'], 'cores': CORES},
    'heal_test': {'needs': ['fault_tools']},
    'metrics_test': {'needs': ['prometheus']},
    'nng_versions_test': {'needs': ['nng_versions']},
    'older_program_test': {'targets': ['stage']},
    'overview_test': {'needs': CHROMIUM, 'cores': 1},
    'peers_test': {'tier': SOAK, 'targets': ['bench'], 'cores': CORES,
                   'needs': ['packages golang-go', 'modules sdk/node',
                             'modules tests/bench', 'valkey']},
    'probe_test': {'needs': ['proxies']},
    'proxies_fallback_test': {'needs': ['proxies']},
    'proxies_test': {'needs': ['proxies']},
    'redis_test': {'needs': ['valkey']},
    'relay_burst_test': {'cores': 1},
    'relay_rooms_test': {'cores': 1},
    'relay_watch_partitions_test': {'cores': 1},
    'schedulers_test': {'needs': ['sdk', 'postgres', 'schedulers']},
    'sdk_install_test': {'needs': ['sdk', 'socket_io', 'modules examples/chat'],
                         **PACKS},
    'sdk_mixed_test': {'needs': ['sdk']},
    'sdk_names_test': {'needs': ['sdk']},
    'sdk_python_test': {'needs': ['sdk']},
    'sdk_released_test': {'needs': ['sdk'], **PACKS},
    'sdk_replies_test': {'needs': ['sdk']},
    'sdk_test': {'needs': ['sdk'], 'seconds': 1800, 'cores': 1.7},
    'sdk_testing_test': {'needs': ['sdk']},
    'sql_fence_test': {'needs': ['postgres']},
    'websocket_rules_test': {'needs': ['modules tests/bench']},
    'wrong_files_test': {'variant': 'debug'},
}

# Each case of faults_run_test follows a schedule of minutes, so each is a test
# of its own. These need a core; the others mostly wait.
BUSY_FAULTS = ('promises_hold_in_browsers', 'progress_under_lasting_faults')

# How the slow tests in web/test/ differ from the default.
WEB: dict[str, dict[str, Any]] = {
    'local/lifecycle': {'real_time': True, 'cores': 1},
    'package/local-apps': {'real_time': True, 'cores': 1},
    'package/package': {'real_time': True, 'cores': 1, **PACKS},
    'tab/browser': {'real_time': True, 'cores': 1},
}

# Additional targets of the tests in tests/sim/.
SIM_TARGETS = {'builds_test': ['build/clang-O0/sim/baton-sim'],
               'command_test': ['build/release/sim/baton-sim-lmdb'],
               'steady_test': ['build/release/sim/baton-sim-unsteady']}
SCENARIO_SEEDS = 2


def files(pattern: str) -> list[str]:
    return sorted(glob.glob(pattern, root_dir=ROOT))


def program_tests(variant: str, options: Namespace) -> list[Test]:
    """Returns the unit, script and fuzz tests of one variant."""
    def test(kind: str, name: str, calls: list[list[str]], **more: Any) -> Test:
        path = 'build/%s/tests/%s/%s' % (variant, kind, name)
        return Test('%s/%s' % (kind, Path(name).name), QUICK,
                    [[path, *words] for words in calls], targets=[path], **more)

    tests = [test('unit', name, [[]], read=read_cmocka,
                  real_time=Path(name).name not in LONG_UNIT_TESTS)
             for name in catalog.unit()]
    rewrite = ['--rewrite'] if options.rewrite else []
    for name in catalog.script():
        calls = [[*rewrite, file] for file in catalog.script_files(name)]
        tests.append(test('script', name, calls, read=read_exit_code,
                          lock=name))
    for name in catalog.fuzz():
        corpus = files('tests/fuzz/corpus/%s/*' % name.removesuffix('_fuzz'))
        tests.append(test('fuzz', name, [corpus] if corpus else [],
                          read=read_exit_code))
    return tests


def c_tests(options: Namespace) -> list[Test]:
    def in_full_tier(test: Test, kind: str) -> Test:
        return dataclasses.replace(
            test, tier=FULL, title='%s/%s' % (kind, Path(test.title).name))

    if options.coverage:
        return program_tests('coverage', options)
    tests = []
    for plain, debug in zip(program_tests('plain', options),
                            program_tests('debug', options)):
        if plain.title == 'unit/codec_bounds_test':
            # It has its own guards, and sanitizers make it ten times slower.
            tests += [in_full_tier(plain, 'unit'), dataclasses.replace(
                in_full_tier(debug, 'asan'), tier=SOAK)]
        elif Path(plain.title).name in FULL_UNIT_TESTS:
            tests.append(in_full_tier(debug, 'unit'))
        else:
            tests += [plain, in_full_tier(debug, 'asan')]
    threaded = {'unit/' + Path(name).name for name in catalog.tsan()}
    return tests + [in_full_tier(test, 'tsan')
                    for test in program_tests('tsan', options)
                    if test.title in threaded]


def check(name: str, tier: str, call: str, **more: Any) -> Test:
    """`call` is a Python expression that returns the problems as text."""
    modules = ', '.join(re.findall(r'(\w+)\.\w+\(', call))
    code = 'import sys, %s; sys.exit(%s or 0)' % (modules, call)
    return Test(name, tier, [[PYTHON, '-c', code]], read_exit_code,
                env={'PYTHONPATH': ROOT + '/tests'}, **more)


def script(title: str, tier: str, line: str, **more: Any) -> Test:
    """`line` is a Python, Node.js or shell script with its arguments."""
    words = line.split()
    interpreter = {'.py': [PYTHON], '.mjs': ['node', '--test-reporter=tap'],
                   '.sh': ['bash'], '': ['bash']}[Path(words[0]).suffix]
    return Test(title, tier, [interpreter + words], **more)


def checks(options: Namespace) -> list[Test]:
    plain, stage = ['bin-plain'], ['stage']
    commands = ['compile_commands.json', 'build/debug/proto']
    # tests/.clang-tidy turns the analyzer off for the tests.
    analyzed = {Path(path).parts[0] for pattern in ('*/*.c', '*/*/*.c')
                for path in files(pattern)} - {'build', 'deploy', 'tests'}
    return [
        script('check/tidy', QUICK, 'tests/tidy.py'),
        script('check/timing-lint', QUICK, 'tests/timing_lint_test.py'),
        script('check/snippets', QUICK, 'tests/browser/snippets/check.mjs'),
        script('check/run', QUICK, 'tests/run_test.py'),
        script('check/scheduler', QUICK, 'tests/scheduler_test.py'),
        script('check/needs', QUICK, 'tests/needs_test.py'),
        script('model/handover', FULL, 'tests/model/handover_test.sh',
               needs=['packages spin']),
        script('check/warned', FULL, 'tests/warned_test.py'),
        script('check/names', FULL, 'tests/names_test.py'),
        script('check/cost', FULL, 'tests/cost_test.py',
               targets=['build/release/tests/bench/turn_bench']),
        check('check/directions', QUICK, 'directions.check()', targets=plain),
        check('check/settings', QUICK, 'checks.settings()', targets=plain),
        check('check/upgrades', QUICK, 'checks.upgrade_table()'),
        check('check/format', QUICK, 'checks.clang_format()'),
        check('check/mutants', QUICK, 'mutants.check()'),
        script('check/mutant-search', QUICK, 'tests/mutants_test.py'),
        check('check/api-manual', QUICK, 'api_checks.manual()'),
        check('check/api-types', FULL, 'api_checks.types()',
              needs=['modules tests/api_types']),
        check('check/pure', FULL, 'checks.pure()',
              targets=['build/release/pure']),
        check('check/header-filter', FULL, 'checks.header_filter()'),
        check('check/clang-tidy', FULL,
              'checks.clang_tidy(%d, only_recent=%s)' % (CORES, options.ci),
              targets=commands, seconds=3600),
        *(check('analyzer/' + folder, SOAK,
                'checks.clang_tidy(1, %r)' % (folder + '/'),
                targets=commands, seconds=3600) for folder in sorted(analyzed)),
        check('check/python', FULL, 'python_checks.check(tidy.tree())'),
        check('check/sdk', FULL, 'sdk_checks.check()', needs=['sdk']),
        check('check/shellcheck', FULL, 'checks.shellcheck()'),
        check('check/exports', FULL, 'checks.exports()', targets=stage),
        check('check/symbols', FULL, 'symbols.check()', targets=stage),
        check('check/version', FULL, 'checks.release()', targets=stage),
        script('install/packages_test', FULL, 'tests/deploy/packages_test.py',
               targets=['deb', 'library'], real_time=True,
               needs=['deploy_tools', 'modules web']),
        *(check('install/' + name, FULL, ' + '.join(
            'checks.example(%r, %r)' % (name, way)
            for way in ('shared', 'static')), targets=stage)
          for name in catalog.examples())]


def trace_tests() -> list[Test]:
    """The server libraries replay tests/sdk/traces/ on a fake clock."""
    return [
        script('traces/python', QUICK, 'tests/sdk/replay.py',
               read=read_exit_code),
        Test('traces/node', QUICK,
             [[PYTHON, '-c', 'import workers; workers.build_node()'],
              ['node', 'tests/sdk/replay.mjs']], read_exit_code,
             env={'PYTHONPATH': ROOT + '/tests/sdk'},
             needs=['modules sdk/node']),
        Test('traces/go', FULL,
             [['env', '-C', 'sdk/go', 'go', 'test', '-count=1', './...']],
             read_exit_code, env={'GOPROXY': 'off'}, needs=['sdk'])]


def simulation(title: str, tier: str, program: str, line: str,
               **more: Any) -> Test:
    return Test(title, tier, [[program, *line.split()]], read_exit_code,
                targets=[program], **more)


def scenario(path: str, program: str, all_seeds: bool) -> list[Test]:
    """The full tier runs the first seeds, and the soak tier all of them."""
    name, text = Path(path).stem, Path(ROOT, path).read_text('utf-8')
    # A scenario from `baton-sim shrink` names a single seed.
    seeds = re.findall(r'^seeds ([\d.]+)', text, re.M)[0].split('..')
    first, last = int(seeds[0]), int(seeds[-1])
    line = 'run %s --jobs 1' % path
    few = ' --seeds %d..%d' % (first, first + SCENARIO_SEEDS - 1)
    # Some expectations are about all seeds together.
    if (all_seeds or last - first < SCENARIO_SEEDS
            or re.search(r'^[^#]* in (half|one)\b', text, re.M)):
        few = ''
    return [simulation('scenario/' + name, FULL, program, line + few,
                       aliases=['sim/scenarios'])] + (
        [simulation('seeds/' + name, SOAK, program, line)] if few else [])


def simulator_tests(options: Namespace) -> list[Test]:
    fast = 'build/%s/sim/baton-sim' % (
        'coverage' if options.coverage else 'release')
    plain, debug = 'build/plain/sim/baton-sim', 'build/debug/sim/baton-sim'
    swarm = 'swarm --jobs 1 --seeds '
    return [
        simulation('sim/few', QUICK, plain, swarm + '1..40'),
        # sim/worlds_test runs the seeds up to 120.
        simulation('sim/bin', FULL, fast, swarm + '121..400'),
        simulation('sim/debug', FULL, debug, swarm + '201..220'),
        simulation('lmdb/release', FULL, fast + '-lmdb', swarm + '1..50'),
        simulation('lmdb/debug', FULL, debug + '-lmdb', swarm + '51..60'),
        # These seeds encrypt the disks (sim/lmdb/keys.h).
        simulation('lmdb/keys', FULL, fast + '-lmdb', swarm + '751..770'),
        script('sim/mutants', FULL,
               'tests/mutants.py --sample --no-build --jobs 1',
               targets=['build/plain/sim/steps.json'], seconds=1800),
        *(simulation('sweep/' + hop, SOAK, fast, 'sweep ' + hop) for hop in (
            'browser', 'library', 'client', 'relay', 'node', 'disk')),
        *(test for path in files('sim/scenarios/*.scn')
          for test in scenario(path, fast, options.full)),
        *(script('sim/' + Path(path).stem, FULL, path,
                 targets=['bin', *SIM_TARGETS.get(Path(path).stem, [])],
                 needs=CHROMIUM if 'page_' in path else [], real_time=True)
          for path in files('tests/sim/*_test.py'))]


def with_servers(title: str, line: str, variant: str, tier: str = FULL,
                 **more: Any) -> Test:
    """A test that starts the programs of a variant."""
    test = script(title, tier, line, real_time=True, **more)
    release = variant == 'release'
    test.env = {'BATON_BIN': os.path.join(
        ROOT, 'build/bin' if release else 'build/%s/bin' % variant)}
    test.targets = ['bin' if release else 'bin-' + variant, *test.targets]
    if tier != QUICK:
        # Relays serve the browser library, and many tests run it in Node.js.
        test.targets += ['library']
        test.needs = ['modules web', *test.needs]
    if 'release.programs(' in Path(ROOT, line.split()[0]).read_text('utf-8'):
        test.targets += ['old-releases']
    return test


def cases_of(path: str) -> list[str]:
    """Returns the names in a cluster test's `run([...])`."""
    listed, = re.findall(r'^ +run\(\[(.*?)\]\)',
                         Path(ROOT, path).read_text('utf-8'), re.M | re.S)
    return re.findall(r'\w+', listed)


def cluster_tests(variant: str) -> list[Test]:
    tests = []
    for path in files('tests/cluster/*_test.py') + ['tests/dev_test.py',
                                                    'tests/tour_test.py']:
        name = Path(path).stem
        columns: dict[str, Any] = {'variant': variant, **CLUSTER.get(name, {})}
        if name == 'faults_run_test':
            tests += [with_servers('faults/' + case, path + ' ' + case,
                                   cores=int(case in BUSY_FAULTS),
                                   aliases=['cluster/' + name], **columns)
                      for case in cases_of(path)]
        else:
            tests.append(with_servers('cluster/' + name, path, **columns))
        if name in SMOKE_TESTS:
            tests += [with_servers('smoke/' + name, path, 'plain', QUICK),
                      with_servers('sanitized/' + name, path, 'debug')]
    return tests


def slow_web_tests() -> list[Test]:
    """Returns a test for each name in SLOW of web/test.mjs."""
    listed, = re.findall(r'SLOW = \[(.*?)\]',
                         Path(ROOT, 'web/test.mjs').read_text('utf-8'), re.S)
    return [script('web/' + Path(name).name, FULL, 'web/test.mjs ' + name,
                   needs=['socket_io', 'sdk', *CHROMIUM], targets=['library'],
                   aliases=['web/client'], **WEB.get(name, {}))
            for name in re.findall(r'"(.*?)"', listed)]


def browser_tests(variant: str, options: Namespace) -> list[Test]:
    full = ' --full' if options.full else ''
    # The recorded CPU time misses the browsers' processes, which the tests
    # kill. With --full, other tests would distort the figures.
    heavy: dict[str, Any] = ({'cores': CORES, 'seconds': 7200} if options.full
                             else {'cores': 1.3, 'seconds': 1800})
    # The apps share a cluster and a browser, so they are one test.
    apps = [Test('example/' + Path(path).parent.name, FULL, [])
            for path in files('examples/*/test.mjs')]
    chosen = ''.join(' ' + Path(app.title).name for app in apps
                     if any(map(app.matches, options.names)))
    return [
        script('web/quick', QUICK, 'dev web --test --quick', real_time=True,
               needs=['modules web'], targets=['quick-library']),
        *slow_web_tests(),
        with_servers('sdk/socket.io', 'sdk/socket.io/test.mjs', variant,
                     needs=['socket_io'], **PACKS),
        with_servers('browser/scenarios', 'dev browser' + full, variant,
                     needs=CHROMIUM, **heavy),
        *(with_servers('browser/' + name,
                       'dev browser --browser ' + name + (full or ' --few'),
                       variant, **heavy,
                       needs=['browser ' + name, 'modules tests/browser'])
          for name in ('firefox', 'webkit')),
        script('browser/site', FULL, 'docs/site/test.mjs', real_time=True,
               needs=['site', 'modules web', *CHROMIUM]),
        with_servers('browser/recipes', 'dev recipes', variant,
                     needs=['modules tests/apps', *CHROMIUM], **heavy, **PACKS),
        with_servers('browser/tutorial', 'tests/apps/tutorial.mjs', variant,
                     needs=['modules tests/apps', 'modules examples/chat',
                            'modules sdk/node', 'proxies', 'packages curl',
                            *CHROMIUM], **heavy, **PACKS),
        with_servers('example/apps', 'dev example --test' + full + chosen,
                     variant, needs=['example_modules', 'postgres', *CHROMIUM],
                     aliases=[app.title for app in apps], **heavy, **PACKS)]


def all_tests(options: Namespace) -> list[Test]:
    servers = ('coverage' if options.coverage
               else 'debug' if options.debug else 'release')
    tests = (c_tests(options) + checks(options) + trace_tests()
             + simulator_tests(options) + cluster_tests(servers)
             + browser_tests(servers, options))
    for test in tests:
        if test.tier != QUICK:
            test.needs = ['test_tools', *test.needs]
        if options.coverage:
            test.env['LLVM_PROFILE_FILE'] = line_coverage.profile_of(test)
    return tests
