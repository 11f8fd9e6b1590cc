#!/usr/bin/env python3
"""Plants known bugs one after the other and checks that the simulator finds
them. This tests the oracles. Prints a line for each mutant.

    tests/mutants.py [--jobs J] [--seeds N] [NAME...]

NAME is a patch in tests/mutants/ or the beginning of its name (05, o2). The
default is all patches. --seeds N limits the seeds for each mutant, which also
has its own limit. --jobs J runs J seeds at once.

Each patch begins with fields, an empty line, and optional remarks.

    Mutant: its name
    Plants: the bug, in a sentence
    Killed-by: invariants, one of which must fail first; "ASSERT text": an
        assertion whose condition has that text
    Hides: rules that also detect the bug, but later. Each seed runs again with
        only these rules, and one of them must fail. A semicolon separates sets
        of rules for separate runs.
    Seeds: how many may be needed
    Core: yes or no
    Scenario: runs this scenario's seeds, because a swarm rarely has the case
    Sweep: runs this sweep instead; a missed expectation is the invariant SWEEP
    Store: real, if only baton-sim-lmdb shows the bug
    Waits-for: what the simulator still lacks to show the bug
    Noticed-with: for a disabled oracle: a mutant that must now survive at the
        seed that killed it
    Noticed-by-counter: for a disabled fault injector: the counter that stays 0

It builds the simulator in a copy below build/mutants/, which stays to speed up
the next run. Exit code 1: a mutant survived, died for another reason, didn't
apply or didn't build."""
import argparse
import glob
import json
import os
import re
import shutil
import signal
import subprocess
import sys
import time

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
PATCHES = os.path.join(ROOT, 'tests/mutants')
WORK = os.path.join(ROOT, 'build/mutants')
TREE = os.path.join(WORK, 'tree')
# The folders whose names a patch may use.
FOLDERS = ('client', 'health', 'host', 'node', 'proto', 'raft', 'relay',
           'session', 'sim', 'store', 'transport')
TARGET = 'build/release/sim/baton-sim'
REAL_STORE = 'build/release/sim/baton-sim-lmdb'
# A single run takes at most a second, so one that never ends is a finding,
# too.
SLICE_SECONDS = 900
SLICE_FIRST = 8
SLICE_MAX = 32
# Seeds that the unchanged product must pass. They also give the counters.
SOUND_SEEDS = 100
# A mutant that waits for the simulator gets this many seeds, in case it no
# longer needs to.
WAITING_SEEDS = 50

FAILED = re.compile(r'^seed (\d+) (unsafe|not live): (\S+): (.*)$', re.M)
COMMENT_OR_LITERAL = re.compile(
    r"""/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])'""", re.S)
FIELD_OR_CALL = re.compile(r'(?:->|\.)([A-Za-z_]\w*)|\b([A-Za-z_]\w*)\(')
# A name behind a type, or behind "#define".
DECLARED = re.compile(r'\b(?!return\b|else\b)\w+ \**(?=(\w+))')


class Broken(Exception):
    """The mutant can't run. The text has the reason."""


class Mutant:
    def __init__(self, path):
        self.path = path
        self.name = os.path.basename(path)[:-len('.patch')]
        fields = {}
        with open(path, encoding='utf-8') as file:
            for line in file:
                found = re.match(r'([A-Z][A-Za-z-]+): (.*)$', line)
                if not found:
                    break
                fields[found.group(1)] = found.group(2)
        self.what = fields.get('Plants', '')
        self.killers = [name.strip() for name
                        in fields.get('Killed-by', '').split(',') if name]
        self.hides = [rules.replace(',', ' ').split()
                      for rules in fields.get('Hides', '').split(';')
                      if rules.strip()]
        self.core = fields.get('Core') == 'yes'
        self.target = REAL_STORE if fields.get('Store') == 'real' else TARGET
        self.seeds = int(fields.get('Seeds', '0'))
        self.scenario = fields.get('Scenario')
        self.sweep = fields.get('Sweep')
        self.waits = fields.get('Waits-for')
        self.noticed_with = fields.get('Noticed-with')
        self.counter = fields.get('Noticed-by-counter')
        if fields.get('Mutant') != self.name or not self.what:
            raise Broken('%s: "Mutant:" isn\'t its name, or "Plants:" is '
                         'missing' % path)
        if not (self.killers or self.noticed_with or self.counter):
            raise Broken('%s: no field says how it is detected' % path)

    def expects(self):
        if self.noticed_with:
            return '%s lives' % self.noticed_with.split('-')[0]
        if self.counter:
            return '%s = 0' % self.counter
        return ' '.join(killer.split()[0] for killer in self.killers)

    def is_killer(self, death):
        """`death`: (invariant, text) of a failed seed."""
        for killer in self.killers:
            name, _, text = killer.partition(' ')
            if name == death[0] and text in death[1]:
                return True
        return False


def all_mutants():
    return [Mutant(os.path.join(PATCHES, name))
            for name in sorted(os.listdir(PATCHES))
            if name.endswith('.patch')]


def names_in(paths: list[str]) -> set[str]:
    """Returns the identifiers in these source files."""
    names: set[str] = set()
    for path in paths:
        with open(os.path.join(ROOT, path), encoding='utf-8') as file:
            code = COMMENT_OR_LITERAL.sub('', file.read())
        names.update(re.findall(r'\w+', code))
    return names


def names_in_sources() -> set[str]:
    """Includes the fields of the headers that the build generates."""
    paths = []
    for folder in FOLDERS:
        paths += glob.glob(folder + '/**/*.[ch]', root_dir=ROOT,
                           recursive=True)
    wire = names_in(glob.glob('proto/baton/v1/*.proto', root_dir=ROOT))
    return names_in(paths) | {form % name for name in wire
                              for form in ('%s', 'n_%s', '%s_case')}


def check_names(mutant: Mutant, in_sources: set[str]) -> None:
    """A patch may still apply after a rename, although its added lines use the
    old name. So each field and function in them must occur in the sources, or
    be declared by the patch. Types aren't checked."""
    with open(mutant.path, encoding='utf-8') as file:
        patch = file.read()
    added = COMMENT_OR_LITERAL.sub(
        '', '\n'.join(re.findall(r'^\+(?!\+\+ )(.*)', patch, re.M)))
    used = {field or call for field, call in FIELD_OR_CALL.findall(added)}
    unknown = used - in_sources - set(DECLARED.findall(added))
    if unknown:
        raise Broken('uses names that no source has: '
                     + ', '.join(sorted(unknown)))


def check():
    """Returns the problems with the patches as text. Each must apply to the
    current sources without fuzz, and use only names that exist. tests/run.py
    calls this."""
    wrong = ''
    names = set()
    in_sources = names_in_sources()
    for name in sorted(os.listdir(PATCHES)):
        try:
            mutant = Mutant(os.path.join(PATCHES, name))
            names.add(mutant.name)
            apply(mutant, ROOT, ['--dry-run'])
            check_names(mutant, in_sources)
            if mutant.noticed_with and mutant.noticed_with not in names:
                raise Broken('there is no %s' % mutant.noticed_with)
        except Broken as why:
            wrong += '%s: %s\n' % (name, why)
    return wrong


# --- the copy ----------------------------------------------------------------


def same(path, data):
    try:
        with open(path, 'rb') as file:
            return file.read() == data
    except OSError:
        return False


def copy_sources():
    """Resets the copy's sources to ours and keeps its build."""
    listed = subprocess.run(
        ['git', 'ls-files', '-z', '--cached', '--others',
         '--exclude-standard'], cwd=ROOT, check=True,
        stdout=subprocess.PIPE).stdout.decode().split('\0')
    wanted = {name for name in listed
              if name and os.path.isfile(os.path.join(ROOT, name))}
    for folder, folders, files in os.walk(TREE):
        if folder == TREE:
            folders[:] = [name for name in folders if name != 'build']
        for name in files:
            path = os.path.join(folder, name)
            if os.path.relpath(path, TREE) not in wanted:
                os.remove(path)
    for name in wanted:
        with open(os.path.join(ROOT, name), 'rb') as file:
            data = file.read()
        path = os.path.join(TREE, name)
        if not same(path, data):
            os.makedirs(os.path.dirname(path), exist_ok=True)
            with open(path, 'wb') as file:
                file.write(data)
            shutil.copymode(os.path.join(ROOT, name), path)
    # See site_scons/llhttp.py.
    if os.path.isdir(ROOT + '/build/llhttp'):
        shutil.copytree(ROOT + '/build/llhttp', TREE + '/build/llhttp',
                        symlinks=False, dirs_exist_ok=True,
                        ignore=shutil.ignore_patterns('nodejs', 'doc'))


def apply(mutant, tree, more=()):
    done = subprocess.run(
        ['patch', '-p1', '--batch', '--forward', '--fuzz=0', '--silent',
         '--reject-file=-'] + list(more) + ['--input', mutant.path], cwd=tree,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    if done.returncode != 0:
        raise Broken('does not apply: '
                     + done.stdout.decode('utf-8', 'replace').strip())


def build(name, mutants, jobs):
    """Builds a simulator with these bugs and returns its path."""
    copy_sources()
    for mutant in mutants:
        apply(mutant, TREE)
    # A planted bug may cause compiler warnings.
    env = dict(os.environ, CFLAGS='-Wno-error')
    target = mutants[0].target if mutants else TARGET
    made = subprocess.run(['scons', '-Q', '-j', str(jobs), target], cwd=TREE,
                          env=env, stdout=subprocess.PIPE,
                          stderr=subprocess.STDOUT)
    if made.returncode != 0:
        said = made.stdout.decode('utf-8', 'replace').splitlines()
        raise Broken('does not build:\n' + '\n'.join(
            line for line in said if not line.startswith('  ')))
    program = os.path.join(WORK, name)
    shutil.copy2(os.path.join(TREE, target), program)
    return program


# --- runs --------------------------------------------------------------------


def output_of(arguments, rules=()):
    """Returns the output, even after a failure. The command gets its own
    process group, which is killed at the end. `rules`: only these rules
    count."""
    env = {key: value for key, value in os.environ.items()
           if key != 'BATON_SIM_RULES'}
    if rules:
        env['BATON_SIM_RULES'] = ' '.join(rules)
    process = subprocess.Popen(arguments, stdout=subprocess.PIPE,
                               stderr=subprocess.DEVNULL, env=env,
                               start_new_session=True)
    try:
        output, _ = process.communicate(timeout=SLICE_SECONDS)
    except subprocess.TimeoutExpired:
        raise Broken('did not end: ' + ' '.join(arguments[1:]))
    finally:
        try:
            os.killpg(process.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        process.wait()
    return output.decode('utf-8', 'replace')


def replay(program, seed, scenario=None, rules=()):
    """Returns (verdict, invariant, text) of one seed."""
    run = ['run', scenario, '--seed'] if scenario else ['replay']
    said = json.loads(output_of([program] + run + [str(seed), '--json'],
                                rules))
    return said['verdict'], said['invariant'], said['text']


def first_death(program, seeds, jobs, scenario=None, rules=()):
    """Returns (seed, invariant, text) of the first seed that fails, or
    None."""
    first = 1
    size = SLICE_FIRST
    run = ['run', scenario] if scenario else ['swarm']
    while first <= seeds:
        last = min(first + size - 1, seeds)
        found = FAILED.findall(output_of(
            [program] + run + ['--seeds', '%d..%d' % (first, last), '--jobs',
                               str(jobs)], rules))
        found = [one for one in found if not rules or one[2] in rules]
        if found:
            seed = min(int(one[0]) for one in found)
            verdict, invariant, text = replay(program, seed, scenario, rules)
            if verdict == 'pass':
                raise Broken('seed %d failed among others, and passes by '
                             'itself' % seed)
            return seed, invariant, text
        first = last + 1
        size = min(2 * size, SLICE_MAX)
    return None


def sweep_death(program: str, sweep: str,
                seeds: int) -> tuple[int, str, str] | None:
    """Like first_death(), for the first latency at which a sweep fails."""
    for seed in range(1, seeds + 1):
        rows = output_of([program, 'sweep', sweep, '--seed', str(seed),
                          '--json'])
        for point in map(json.loads, rows.splitlines()):
            if point['verdict'] != 'pass':
                return seed, point['invariant'], point['text']
    return None


def counters(program, jobs):
    """Returns the summary of a swarm."""
    return json.loads(output_of(
        [program, 'swarm', '--seeds', '1..%d' % SOUND_SEEDS, '--jobs',
         str(jobs), '--json']))


# --- verdicts ----------------------------------------------------------------


class Judge:
    def __init__(self, mutants, options):
        self.mutants = {mutant.name: mutant for mutant in mutants}
        self.options = options
        self.deaths = {}
        self.late = {}  # deaths by the hidden rules
        self.sound = None

    def bound(self, mutant):
        return min(mutant.seeds, self.options.seeds or mutant.seeds)

    def death(self, mutant):
        """Returns the death of a mutant of the product, and remembers it."""
        if mutant.name not in self.deaths:
            program = build(mutant.name, [mutant], self.options.jobs)
            seeds = WAITING_SEEDS if mutant.waits else self.bound(mutant)
            self.deaths[mutant.name] = (
                sweep_death(program, mutant.sweep, seeds) if mutant.sweep else
                first_death(program, seeds, self.options.jobs,
                            mutant.scenario))
            self.late[mutant.name] = [
                first_death(program, seeds, self.options.jobs,
                            mutant.scenario, rules)
                for rules in mutant.hides]
            os.remove(program)
        return self.deaths[mutant.name]

    def judge(self, mutant):
        """Returns (killed by, seeds, verdict). A good verdict begins with
        "ok" or "waits"."""
        if mutant.noticed_with:
            return self.judge_check(mutant)
        if mutant.counter:
            return self.judge_injector(mutant)
        death = self.death(mutant)
        if death is None:
            if mutant.waits:
                return '-', '-', 'waits for ' + mutant.waits
            return '-', self.bound(mutant), 'SURVIVED'
        seed, invariant, text = death
        if mutant.is_killer((invariant, text)):
            verdict = 'ok'
            for rules, late in zip(mutant.hides, self.late[mutant.name]):
                if late is None:
                    return invariant, seed, ('NOT SEEN BY '
                                             + ' OR '.join(rules))
                verdict += ', and by %s at %d' % (late[1], late[0])
            return invariant, seed, verdict
        return invariant, seed, 'KILLED BY ANOTHER RULE: %s' % text

    def judge_check(self, mutant):
        """With a disabled oracle, the mutant that it used to kill must
        survive."""
        victim = self.mutants[mutant.noticed_with]
        death = self.death(victim)
        if death is None or not victim.is_killer(death[1:]):
            return '-', '-', '%s SURVIVES ANYWAY' % victim.name
        program = build(mutant.name, [victim, mutant], self.options.jobs)
        verdict, invariant, _text = replay(program, death[0], victim.scenario)
        os.remove(program)
        if verdict != 'pass' and invariant == death[1]:
            return invariant, death[0], 'STILL KILLED'
        return ('not ' + death[1]), death[0], 'ok'

    def judge_injector(self, mutant):
        """With a disabled fault injector, the counter of its faults must
        stay 0."""
        if mutant.counter not in self.sound['coverage']:
            os.remove(build(mutant.name, [mutant], self.options.jobs))
            return '-', '-', ('waits for ' + mutant.waits if mutant.waits else
                              'THERE IS NO SUCH COUNTER')
        program = build(mutant.name, [mutant], self.options.jobs)
        seen = counters(program, self.options.jobs)['coverage'][mutant.counter]
        os.remove(program)
        before = self.sound['coverage'][mutant.counter]
        if before == 0:
            return '-', SOUND_SEEDS, 'IT IS 0 ANYWAY'
        return ('%d -> %d' % (before, seen), SOUND_SEEDS,
                'ok' if seen == 0 else 'NOT NOTICED')


ROW = '%-27s  %-58s  %-10s  %5s  %6s  %-12s  %s'


def row(mutant, killed, seeds, seconds, verdict):
    what = mutant.what if len(mutant.what) <= 58 else mutant.what[:55] + '...'
    print(ROW % (mutant.name + ('*' if mutant.core else ''), what, killed,
                 seeds, '%.1f' % seconds, mutant.expects(), verdict),
          flush=True)


def arguments():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument('--jobs', type=int, default=os.cpu_count() or 1)
    parser.add_argument('--seeds', type=int, default=0)
    parser.add_argument('names', nargs='*')
    options = parser.parse_args()
    if options.jobs < 1 or options.seeds < 0:
        parser.error('--jobs and --seeds need a number from 1')
    return options


def chosen(mutants, names):
    for name in names:
        if not any(mutant.name.startswith(name) for mutant in mutants):
            raise Broken('no mutant is called %s' % name)
    return [mutant for mutant in mutants
            if not names or any(mutant.name.startswith(name)
                                for name in names)]


def run_sound(judge, sweeps):
    program = build('sound', [], judge.options.jobs)
    judge.sound = counters(program, judge.options.jobs)
    swept = {sweep: sweep_death(program, sweep, 1) for sweep in sweeps}
    os.remove(program)
    for sweep, death in swept.items():
        if death:
            raise Broken('the product as it is fails baton-sim sweep ' + sweep)
    if judge.sound['verdict'] != 'pass':
        raise Broken('the product as it is fails in its first %d seeds: '
                     'baton-sim swarm --seeds 1..%d shows where'
                     % (SOUND_SEEDS, SOUND_SEEDS))
    print('The product as it is passes %d seeds. Core mutants have a *.'
          % SOUND_SEEDS)
    never = [name for name, n in judge.sound['coverage'].items() if n == 0]
    if never:
        print('Situations that never occurred in them: ' + ', '.join(never))
    print()


def main():
    options = arguments()
    bad = 0
    try:
        everything = all_mutants()
        mutants = chosen(everything, options.names)
        judge = Judge(everything, options)
        os.makedirs(TREE, exist_ok=True)
        run_sound(judge, {mutant.sweep for mutant in mutants if mutant.sweep})
    except Broken as why:
        print(why)
        return 1
    print(ROW % ('mutant', 'what', 'killed by', 'seeds', 's', 'expected',
                 'verdict'))
    waiting = 0
    for mutant in mutants:
        began = time.monotonic()
        try:
            killed, seeds, verdict = judge.judge(mutant)
        except Broken as why:
            killed, seeds, verdict = '-', '-', 'BROKEN: %s' % why
        row(mutant, killed, seeds, time.monotonic() - began, verdict)
        waiting += verdict.startswith('waits')
        bad += not verdict.startswith('ok') and not verdict.startswith('waits')
    print('\n%d mutants: %d as expected, %d wait for the simulator, %d not'
          % (len(mutants), len(mutants) - bad - waiting, waiting, bad))
    return 1 if bad else 0


if __name__ == '__main__':
    sys.exit(main())
