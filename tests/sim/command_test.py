"""The command line of baton-sim: messages about mistakes in scenarios and
arguments, exit codes, and the command that repeats a run."""
import json
import os
import re
import resource
import shlex
import signal
import subprocess
import sys

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(
    os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(ROOT, 'tests'))
sys.path.append(os.path.join(ROOT, 'tests', 'cluster'))

from cases import must, run_in_folders  # noqa: E402
from manual_blocks import blocks  # noqa: E402

PROGRAM = os.path.join(ROOT, 'build', 'bin', 'baton-sim')
# It keeps the nodes' data in a temporary folder while it runs.
REAL_STORE = os.path.join(ROOT, 'build', 'release', 'sim', 'baton-sim-lmdb')
CALM = 'nodes 3\nclients 2 rate 20\nsettle off\nlast 5s\n'


def sim(*arguments, folder=None):
    done = subprocess.run([PROGRAM] + list(arguments), cwd=folder, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          timeout=120, universal_newlines=True)
    return done.returncode, done.stdout, done.stderr


def equal(what, seen, wanted):
    if seen != wanted:
        raise AssertionError('%s: %r, not %r' % (what, seen, wanted))


def scenario(folder, text):
    path = os.path.join(folder, 'x.scn')
    with open(path, 'w', encoding='utf-8') as file:
        file.write(text)
    return './x.scn'


def mistakes(folder):
    """Messages have file:line:column, the expected input, and a suggestion."""
    for text, said in [
            ('nodes 3\nat 5s crsh n1\n',
             '2:7: expected a verb, found "crsh": did you mean "crash"?'),
            ('nodes 12\n', '1:7: expected a number, 1 to 9, found "12"'),
            ('at 5 crash n1\n',
             '1:4: expected a time such as 250ms, 3s or 1.5m, found "5"'),
            ('nodes 3\nat 1s crash n4\n',
             '2:13: expected a target (n1 to n3, c0 to c3, leader, '
             'follower[0], random, nodes, clients, or a name from "as"), '
             'found "n4"'),
            ('at 1s crash follower[2]\n',
             '1:13: "follower[2]" doesn\'t exist: 3 nodes have 2 followers, '
             'from follower[0] on'),
            ('at 1s disk c1 stall\n',
             '1:12: expected a node, found "c1", which is a client'),
            ('at 1s throttle leader 1s\n',
             '1:16: expected a client, found "leader", which is a node'),
            ('at 1s crash leader as random\n',
             '1:23: "random" has a meaning already: choose another name'),
            ('at 1s cut n1 -> n1\n',
             '1:17: "n1" has no link to itself'),
            ('at 1s split { | n1 }\n',
             '1:20: expected a node, n1 to n3, on the first side'),
            ('every 1s from 5s to 2s crash n1\n',
             '1:21: "2s" is too short: at least 5 s'),
            ('scenario "x\n', '1:10: this quote has no end'),
            ('at 1s cut n1 - n2\n', '1:14: expected -> or <->, found "-"'),
            ('at 1s split { n1 n2 }\n',
             '1:21: expected two sides with a "|" between them'),
            ('at 1s expect leader in 3s\n',
             '1:21: expected "within", found "in"'),
            ('at 1s restart n1 for 2s\n',
             '1:18: "restart" has no duration, so it can\'t have "for"'),
            ('at end crash n1\n',
             '1:8: "at end" takes only "expect covered", "expect overlap" and '
             '"expect unavailable"'),
            ('at 7s expect unavailable <= 100s\n',
             '1:7: this expectation needs "at end expect ..."'),
            ('every 1s from 1s to 3s expect covered kills >= 1\n',
             '1:24: this expectation needs "at end expect ..."'),
            ('at 1s split { n1 n2 | n2 n3 }\n',
             '1:23: "n2" is listed twice'),
            ('at 1s kill n1\n',
             '1:7: expected a verb, found "kill": did you mean "crash"?'),
            ('at 1s partition { n1 | n2 n3 }\n',
             '1:7: expected a verb, found "partition": did you mean "split"?'),
            ('at end expect covered electons >= 1\n',
             '1:23: expected a counter, found "electons": did you mean '
             '"elections"?'),
            ('set elction 300ms\n',
             '1:5: expected a setting, found "elction": did you mean '
             '"election"?'),
            ('set election 500ms heartbeat 200ms\nlast 9s\n',
             '1:30: the election timeout must be at least 3 heartbeats long: '
             'it is 500 ms, and a heartbeat comes every 200 ms'),
            ('set heartbeat 20ms\nset election 99ms\n',
             '2:14: "99ms" is too short: at least 0.1 s'),
            ('set election 61s\n', '1:14: "61s" is too long: at most 60 s'),
            ('set heartbeat 9ms\n',
             '1:15: "9ms" is too short: at least 0.01 s'),
            ('set ttl 2h\n', '1:9: "2h" is too long: at most 600 s'),
            ('at 1s crash n1\nnodes 5\n',
             '2:1: "nodes" must come before the first step'),
            ('seeds 5..1\n', '1:7: expected a seed, or A..B, found "5..1"'),
            ('at 1s crash n1 for 2s as it\n',
             '1:23: "as" must come before "for"'),
            ('last 5s\nat 4s expect leader within 3s\nat 1s crash n1\n',
             '2:1: this ends at 7 s, but "last" says 5 s'),
            ('at 1s crash n1 now\n',
             '1:16: expected the end of the line, found "now"'),
            ('nodes 3 spare 1\n',
             '1:9: expected the end of the line, found "spare": did you mean '
             '"spares"?'),
            ('at 1s crash leader fr 2s\n',
             '1:20: expected the end of the line, found "fr": did you mean '
             '"for"?'),
            ('at 1s expect leader withn 3s\n',
             '1:21: expected "within", found "withn": did you mean "within"?'),
            ('noeds 3\n',
             '1:1: expected a keyword, found "noeds": did you mean "nodes"?'),
    ]:
        code, _, error = sim('run', scenario(folder, text), folder=folder)
        equal(text, (code, error), (4, 'baton-sim: ./x.scn:%s\n' % said))


def wrong_use(folder):
    for arguments, said in [
            (('swrm',), 'there is no verb "swrm": did you mean "swarm"?; '
             '"baton-sim help" names them'),
            (('swarm', '5'), 'swarm doesn\'t take "5"'),
            (('run', 'ring-5', '--seed', '1', '--seeds', '1..2'),
             '--seed and --seeds can\'t both be given'),
            (('swarm',), 'swarm needs --seeds or --seconds, or it would never end'),
            (('swarm', '--seeds', '9..1'),
             '--seeds needs A..B, two numbers, the smaller one first, not '
             '"9..1"'),
            (('swarm', '--jobs', '0'), '--jobs needs a number, 1 to 64, not '
             '"0"'),
            (('replay',), 'replay needs a seed, which is a number'),
            (('replay', '1', '--covered'), 'replay doesn\'t take "--covered"'),
            (('run',), 'run needs a scenario: a file, or a name that baton-sim '
             'list has'),
    ]:
        code, _, error = sim(*arguments, folder=folder)
        equal(arguments, (code, error.splitlines()[0]),
              (4, 'baton-sim: ' + said))
    code, _, error = sim('run', 'chain-3-cloudflar')
    equal('a name', (code, error),
          (4, 'baton-sim: there is no scenario "chain-3-cloudflar": did you '
              'mean "chain-3-cloudflare"?; baton-sim list names them, and a '
              'path works, too\n'))
    code, _, error = sim('run', 'chain-3')
    must(code == 4 and 'did you mean "chain-3-cloudflare"?' in error, error)
    code, _, error = sim('run', './not-there.scn', folder=folder)
    equal('a file', (code, error),
          (4, 'baton-sim: ./not-there.scn: can\'t be opened: No such file or '
              'directory\n'))


def worst_seed_counts(folder):
    """The exit code is that of the worst seed, and each kind of failure is
    reported once."""
    path = scenario(folder, CALM + (
        'at 2s crash random for 1s\n'
        'at 2s expect leader-changes <= 0 over 2s\n'
        'at end expect covered leader_changes >= 3\n'))
    codes = {sim('run', path, '--seed', str(seed), folder=folder)[0]
             for seed in range(1, 9)}
    equal('exit codes by themselves', codes, {2, 3})
    code, out, _ = sim('run', path, '--seeds', '1..8', folder=folder)
    equal('exit code of all', code, 2)
    lines = [line for line in out.splitlines() if line.startswith('seed ')]
    equal('ways to fail', [line.split(': ')[0].split(' ', 2)[2]
                           for line in lines], ['not live', 'vacuous'])
    again_with = out.splitlines()[-1].split()[2:]
    equal('again', sim(*again_with, folder=folder)[0], 2)


def steps_without_effect(folder):
    """Steps without effect are reported with the reason. A run in which a
    step had no effect in any seed doesn't pass."""
    path = scenario(folder, CALM + (
        'at 2s crash n1\nat 3s pause n1 for 1s\nat 3s restart n2\n'
        'at 4s restart n1\n'))
    code, out, _ = sim('run', path, folder=folder)
    equal('exit code', code, 0)
    equal('told', [line for line in out.splitlines() if 'nothing' in line],
          ["line 6 did nothing at 3 s: pause n1: it's down",
           'line 7 did nothing at 3 s: restart n2: it\'s running already'])
    code, out, _ = sim('run', path, '--seeds', '1..3', folder=folder)
    equal('exit code', code, 3)
    must('line 6 did nothing in any of the 3 seeds' in out, out)
    _, out, _ = sim('run', scenario(folder, CALM + (
        'at 2s cut c0 <-> c1\n')), folder=folder)
    must("line 5 did nothing at 2 s: cut c0 -> c1: clients don't talk to each "
         'other\n' in out, out)
    # A single run reports this only if none of its steps had an effect.
    path = scenario(folder, CALM + 'at 3s restart n2\nat 3s restart n1\n')
    code, out, _ = sim('run', path, folder=folder)
    must(code == 3 and 'vacuous: - ' in out and out.count('did nothing') == 2,
         out)


def verdicts(folder):
    """Exit codes: 0 pass, 1 unsafe, 2 not live, 3 vacuous."""
    for text, wanted in [
            ('at 3s expect leader within 1s\n', (0, 'pass')),
            ('at 1s crash nodes\nat 2s expect leader within 1s\n',
             (2, 'not live')),
            ('at end expect overlap <= 0s\nat 1s pause leader for 1s\n',
             (0, 'pass')),
            ('at end expect covered kills >= 1\n', (3, 'vacuous')),
            ('at 0s cut clients <-> nodes\n', (3, 'vacuous')),
            ('at 2s crash leader for 1s\nat end expect covered kills >= 1\n',
             (0, 'pass')),
    ]:
        code, out, _ = sim('run', scenario(folder, CALM + text), '--json',
                           folder=folder)
        equal(text, (code, json.loads(out)['verdict']), wanted)


def bug_of_older_releases(folder):
    """A lease ends with sessions of two devices, and command version 8 then
    keeps a worse backup. That run is vacuous, and the present version passes.
    """
    text = (
        'scenario "older-backup"\n'
        'nodes 3 spares 0\n'
        'clients 5 rate 75 tabs 6\n'
        'set election 284ms heartbeat 71ms ttl 5590ms drift 4969ppm\n'
        'set namespaces 1 groups 2 devices 3 lease-reads off\n'
        'set delay 1996us..1996us disk 1045us..1045us\n'
        'set checkpoint 199 keep 44 chunk 0\n'
        'set queue 8388608 events 25 sessions 2048 inflight 11\n'
        'set crowd 95 choosy off commands 8 shared 0 tight off idle on\n'
        'seeds 99585578579\n'
        'set http 23\n'
        'last 2217964us\n'
        'settle off\n'
        'at 2s cut n1 -> n3\n'
        'at 2070ms flaky n1 -> n2 loss 1000 twice 0 reorder 0\n'
        'at 2100ms stop c0\n'
        'at 2200ms mend n1 -> n3\n')
    code, out, _ = sim('run', scenario(folder, text), folder=folder)
    must(code == 3 and out.startswith('vacuous: S12')
         and 'older releases do that, too' in out, out)
    present = scenario(folder, text.replace('commands 8', 'commands 12'))
    equal('exit code', sim('run', present, folder=folder)[0], 0)


def time_without_answers(folder):
    """The output has the time without an answer, and the expectation failed
    in that time."""
    path = scenario(folder, CALM + (
        'at 2s pause nodes for 2s\nat end expect unavailable <= 1s\n'))
    code, out, _ = sim('run', path, folder=folder)
    found = re.match(r'not live: EXPECT at (\S+) s: .* from (\S+) s on\n', out)
    must(code == 2 and found is not None, out)
    failed, since = [float(text) for text in found.groups()]
    must(1.8 < since < 2.5 and abs(failed - since - 1) < 0.01, out)
    must('ms, from %.3f s on' % since in out, out)


def elected_again(folder):
    """A leader that is deposed and elected again counts as a change,
    because the cluster had no leader in between."""
    path = scenario(folder, CALM.replace('nodes 3', 'nodes 1') + (
        'at 2s crash leader for 500ms\n'
        'at 2s expect leader-changes <= 0 over 2s\n'))
    code, out, _ = sim('run', path, folder=folder)
    must(code == 2 and 'there were 1' in out, out)


def again(folder):
    """The last line of a summary has a command that repeats the run."""
    path = scenario(folder, CALM + 'at 2s crash leader for 1s\n')
    _, first, _ = sim('run', path, '--seed', '7', folder=folder)
    last = first.splitlines()[-1]
    equal('the last line', last, 'again: baton-sim run ./x.scn --seed 7')
    equal('once more', sim(*last.split()[2:], folder=folder)[1], first)
    os.rename(os.path.join(folder, 'x.scn'),
              os.path.join(folder, "my 1st's.scn"))
    _, out, _ = sim('run', "my 1st's.scn", folder=folder)
    _, said, _ = sim('run', "my 1st's.scn", '--json', folder=folder)
    came = json.loads(said)
    equal('again, as JSON', 'again: ' + came['again'], out.splitlines()[-1])
    equal('after parsing by a shell', shlex.split(came['again'])[1:],
          ['run', "my 1st's.scn", '--seed', '1'])
    must('baton %s (%s): 3 nodes' % (came['version'], came['build']) in out
         and re.fullmatch('[0-9a-f]{12}', came['build']), out)
    equal('settings', [came[name] for name in (
        'election_ms', 'ttl_ms', 'drift_ppm')], [300, 3000, 0])
    _, first, _ = sim('replay', '17')
    last = first.splitlines()[-1]
    equal('the last line', last, 'again: baton-sim replay 17')
    equal('once more', sim(*last.split()[2:])[1], first)


def tutorial(folder):
    """The example in docs/internals/simulation.md has the results that the page
    shows."""
    with open(os.path.join(ROOT, 'docs/internals/simulation.md'),
              encoding='utf-8') as file:
        text = file.read().split('## Your own outage in ten minutes')[1]
    story = text.split('```\n')[1]
    must(story.startswith('# our-outage.scn\n'), story)
    path = os.path.join(folder, 'our-outage.scn')

    def run(story, *more):
        with open(path, 'w', encoding='utf-8') as file:
            file.write(story)
        return sim('run', './our-outage.scn', *more, folder=folder)

    def figure(words, out):
        """Compares a figure with the docs. It may differ a little, because
        each change of the product moves it."""
        told, now = [float(re.search(words, where).group(1))
                     for where in (text, out)]
        must(abs(told - now) < 0.05 * now, '%s: %g, not %g' % (words, now, told))

    code, out, _ = run(story)
    must(code == 0 and '50 seeds, 0 failed' in out, out)
    figure(r'without an answer (\d+) ms', out)
    other = 'set election 4000ms'
    must('`%s`' % other in text, other)
    # The page shows only the first seed's failure.
    code, out, _ = run(story.replace('set election 1000ms', other),
                       '--seeds', '1..2')
    must(code == 2 and 'line 13 expected clients to be without an answer for '
         'at most 8 s' in out, out)
    figure(r'at most 8 s: it was (\S+) s,', out)
    code, _, said = run(story.replace('cut leader', 'ct leader'))
    must(code == 4 and said in text, said)


def partition_guide(folder: str) -> None:
    """The commands of docs/start/simulator.md print the lines that the page
    shows. Figures may differ, because each change of the product moves them."""
    page = 'docs/start/simulator.md'
    story, = blocks(page, 'text')
    with open(os.path.join(folder, 'partition.scn'), 'w',
              encoding='utf-8') as file:
        file.write(story)

    def shape(line: str) -> str:
        """Keeps the figures that the page draws conclusions from."""
        return re.sub(r'(\d+ failed|overlapped for \d+|line \d+)|[\d.]*\d',
                      lambda found: found.group(1) or 'N', line.strip())

    path = os.path.dirname(PROGRAM) + os.pathsep + os.environ['PATH']
    for step in ''.join(blocks(page, 'console')).split('$ ')[1:]:
        command, *shown = step.splitlines()
        out = subprocess.run(
            ['bash', '-c', command], cwd=folder, capture_output=True, text=True,
            env=dict(os.environ, PATH=path), timeout=120, check=False).stdout
        remaining = map(shape, out.splitlines())
        for line in shown:
            must(line == '...' or shape(line) in remaining,
                 '%s: %r is missing from %s' % (command, line, out))
    must(os.path.getsize(os.path.join(folder, 'partition.html')), 'no drawing')

    with open(os.path.join(ROOT, page), encoding='utf-8') as file:
        table = file.read().split('## Try other faults')[1]
    faults = re.findall(r'^\| `(.*?)` \|', table, re.M)
    must(faults, 'the page lists no other faults')
    cluster = story.split('\nat ')[0]
    for fault in faults:
        text = '%sat 10s %s\n' % (cluster, fault.replace('\\', ''))
        equal(fault, sim('run', scenario(folder, text), folder=folder)[0], 0)


def names_stay(folder):
    """A name from `as` keeps its node, even if another node leads later."""
    code, out, _ = sim('run', scenario(folder, CALM + (
        'at 2s crash leader as old\n'
        'at 3s expect leads-not old within 1s\n'
        'at 3s expect down old within 1s\n'
        'at 4s restart old\n'
        'at 4s expect up old within 1s\n'
        'at end expect covered leader_changes >= 2\n')), '--json',
                       folder=folder)
    equal('verdict', (code, json.loads(out)['verdict']), (0, 'pass'))


def other_faults_stay(_folder):
    """After a quorum has been healed, no other fault ends by itself. After
    all faults have ended, membership changes once more, if the run has such
    changes."""
    changes = {'add', 'promote', 'remove'}
    changed = 0
    for seed in (2, 14, 19, 27, 44, 66, 84, 99, 116, 133):
        code, _, log = sim('replay', str(seed), '--log')
        equal(seed, code, 0)
        done = [line.split(' ---- ')[1].split()[0]
                for line in log.splitlines() if ' ---- ' in line]
        if 'disaster' in done:  # it follows the run, with faults of its own
            done = done[:done.index('disaster')]
        core = done.index('heal')
        after = done[core:]
        must(not {'mend', 'disk', 'clog', 'hostile', 'resume'} & set(after),
             '%d: %s' % (seed, after))
        # A single remaining voter can't be removed, and all numbers may be in
        # use.
        alone = re.search(r'heal \{ n\d \}', log)
        if changes & set(done) and not alone:
            must(changes & set(after), '%d: %s' % (seed, after))
            changed += 1
    must(changed > 0, 'no seed has changes')


def load_off(folder):
    """Clients that send no requests may see elections, but must get answers
    again after the faults."""
    for story in ('last 20s\nat 3s load off\n',
                  'at 2s load off for 40s\n'
                  'every 10s from 5s to 35s crash leader for 4s\n'
                  'at end expect covered leader_changes >= 4\n'):
        code, out, _ = sim('run', scenario(folder, (
            'nodes 3\nclients 2 rate 20\n' + story)), folder=folder)
        must(code == 0, out)


def named_faults_with_real_store(_folder):
    """Faults on a named disk also work with the real store: pages are torn
    and calls fail. Seeds from 750 encrypt the disks."""
    for name, counter, seeds in [
            ('torn-write', 'torn_meta', '1..2'),
            ('disk-fails-each-way', 'eio_abort', '1..2'),
            ('dropped-log', 'snapshots_installed', '749..750')]:
        done = subprocess.run(
            [REAL_STORE, 'run', 'sim/scenarios/%s.scn' % name, '--seeds',
             seeds, '--json'], check=False, cwd=ROOT,
            stdout=subprocess.PIPE, timeout=280, universal_newlines=True)
        came = json.loads(done.stdout)
        equal(name, (done.returncode, came['verdict']), (0, 'pass'))
        must(came['coverage'][counter] >= 2, came['coverage'])


def progress_and_time_limit(folder):
    """A single run reports its progress. With several runs, one that takes
    too much processor time is undecided, which isn't a pass."""
    path = scenario(folder, 'clients 48 rate 100000\nsettle off\nlast 1h\n')
    with subprocess.Popen([PROGRAM, 'run', path], cwd=folder,
                          stderr=subprocess.PIPE,
                          universal_newlines=True) as process:
        line = process.stderr.readline()
        process.terminate()
    must(re.match(r'baton-sim: \d+\.\d s simulated after \d+ s\n', line), line)
    done = subprocess.run(
        [PROGRAM, 'run', path, '--seeds', '1..2'], cwd=folder, check=False,
        stdout=subprocess.PIPE, timeout=120, universal_newlines=True,
        preexec_fn=lambda: resource.setrlimit(
            resource.RLIMIT_CPU, (1, resource.RLIM_INFINITY)))
    equal('exit code', done.returncode, 3)
    must('seed 1 undecided: TIME: the run exceeded its processor time' in
         done.stdout, done.stdout)


def new_seeds(_folder):
    """Without given seeds, each swarm takes new ones and prints them."""
    firsts = []
    while len(set(firsts)) < 2:
        _, _, error = sim('swarm', '--seconds', '1')
        firsts.append(re.match(r'baton-sim: seeds from (\d+) on\n',
                               error).group(1))
        must(len(firsts) < 5, firsts)


def last_seeds(folder):
    """After the highest number, seeds don't start again at 0."""
    last = 2 ** 64 - 1
    code, out, _ = sim('run', scenario(folder, CALM), '--seeds',
                       '%d..%d' % (last - 1, last), folder=folder)
    must(code == 0 and out.startswith('2 seeds, 0 failed\n'), out)


def folders_of(pid):
    """Returns the folders that the process has open."""
    fds = '/proc/%d/fd' % pid
    paths = [os.readlink(os.path.join(fds, fd)) for fd in os.listdir(fds)]
    return [path for path in paths if os.path.isdir(path)]


def until_it_tells(process):
    """Waits until some runs have ended and others are running."""
    line = process.stderr.readline()
    must('seeds, 0 failed' in line, line)


def sigterm(_folder):
    """After SIGTERM, a swarm prints its results so far and removes its
    files."""
    for program in (PROGRAM, REAL_STORE):
        with subprocess.Popen([program, 'swarm', '--seeds', '1..1000000'],
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              universal_newlines=True) as process:
            until_it_tells(process)
            folders = folders_of(process.pid)
            process.send_signal(signal.SIGTERM)
            said, _ = process.communicate(timeout=60)
        equal('exit code', process.returncode, 128 + signal.SIGTERM)
        must(', 0 failed' in said and 'stopped by signal 15' in said, said)
        equal('folders', len(folders), 1 if program == REAL_STORE else 0)
        must(not any(os.path.exists(path) for path in folders), folders)


def kill_leaves_no_files(_folder):
    """The next program removes the files of a killed one."""
    with subprocess.Popen([REAL_STORE, 'swarm', '--seeds', '1..1000000'],
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          universal_newlines=True) as process:
        until_it_tells(process)
        folders = folders_of(process.pid)
        process.kill()
        # Its runs share its output and end with it.
        process.communicate(timeout=60)
    equal('folders', len(folders), 1)
    subprocess.run([REAL_STORE, 'help'], stdout=subprocess.DEVNULL, check=True,
                   timeout=60)
    equal('folders', [os.path.exists(path) for path in folders], [False])


if __name__ == '__main__':
    sys.exit(run_in_folders(mistakes, wrong_use, worst_seed_counts,
                            steps_without_effect, verdicts,
                            bug_of_older_releases,
                            time_without_answers, elected_again, again,
                            tutorial, partition_guide, names_stay,
                            other_faults_stay, load_off,
                            named_faults_with_real_store,
                            progress_and_time_limit, new_seeds, last_seeds,
                            sigterm, kill_leaves_no_files))
