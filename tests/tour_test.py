"""Runs the commands of docs/start/tour.md and docs/build/workers.md, each in one
shell with a separate cluster, and compares their output with the page.

Session numbers, epochs and times differ in each run. Background commands print
at any time, so their lines may come in any order before the next command."""
import os
import re
import subprocess
import sys
import tempfile

from cases import must, run_with
from dev_script import PATIENCE, ROOT, Dev, wait_for

PAGE = os.path.join(ROOT, 'docs/start/tour.md')
WORKERS = os.path.join(ROOT, 'docs/build/workers.md')
# These are repeated until the output matches, because a relay may open its
# session late.
QUESTION = re.compile(r'baton (status|leader|sessions|explain)\b')
# A busy machine may need more time for a hand-off than the default policy
# allows.
PATIENT = '{"offer_ms": 60000, "yield_ms": 60000, "session_grace_ms": 600000}'
DIFFERS = [(re.compile(pattern), new) for pattern, new in (
    (r'\s+', ' '),
    (r'^\d+ ', 'N '),
    (r' ready \S+ ', ' ready V '),                        # a relay's version
    (r'\bnode \d\b', 'node N'),
    (r'^leader \d+ ', 'leader N '),
    (r'Node \d+ leads in term \d+', 'Node N leads in term N'),
    (r'\b([Ss]ession|revision|epoch|backup|from|to|current|sessions|leases|'
     r'scopes) \d+', r'\1 N'),
    (r'\b\d+(\.\d+)? (ms|s|min)\b', 'T'),
    (r'\b(leader|follower)( \d+){3} (?=127)', r'\1 N '),  # term, commit, applied
    (r'(127\.0\.0\.1:7[23]0)\d', r'\1N'),
    (r'\d+ ((at|de)tached)$', r'N \1'),                   # the lease
    (r'^(acme/\S+ \S+) \d+ T$', r'\1 N T'),               # the epoch
    (r'\d+ \d{4}-\S+Z', 'N T'),                           # a key's version
    (r'at \d{4}-\S+ \S+ UTC', 'at T'),
    (r'\bn\d\b', 'nN'))]
NUMBERS = re.compile(r'\b(?:session|epoch|is set, revision) +(\d+)')


def normal(line):
    for pattern, new in DIFFERS:
        line = pattern.sub(new, line)
    return line.strip()


def steps(page):
    """Yields (command, lines of output) from the page."""
    with open(page, encoding='utf-8') as file:
        blocks = re.findall(r'^```console\n(.*?)^```', file.read(),
                            re.M | re.S)
    for block in blocks:
        for step in re.split(r'^\$ ', block, flags=re.M)[1:]:
            command, *lines = step.splitlines()
            yield command, [line for line in lines if line]


def without(lines, some):
    """Returns (pairs of equal lines, lines only in `lines`, lines only in
    `some`)."""
    pairs, missing, rest = [], [], list(some)
    for line in lines:
        same = next((one for one in rest if normal(one) == normal(line)), None)
        if same is None:
            missing.append(line)
        else:
            rest.remove(same)
            pairs.append((line, same))
    return pairs, missing, rest


class Shell:
    """A bash that runs all commands. Foreground commands print to their own
    file, background jobs to a shared one."""

    def __init__(self, dev, folder):
        self.dev = dev
        self.own, self.jobs, self.codes = (
            os.path.join(folder, name) for name in ('own', 'jobs', 'codes'))
        self.read = 0
        self.told = []         # lines of the jobs that no step has matched yet
        self.typed = 0
        self.last = ''
        self.numbers = {}      # numbers on the page: actual sessions and epochs
        self.nodes = ','.join('127.0.0.1:%d' % (7200 + node + dev.offset)
                              for node in (1, 2, 3))
        with open(self.jobs, 'wb') as jobs, open(self.codes, 'wb'):
            self.bash = subprocess.Popen(
                ['bash', '--norc'], cwd=ROOT, stdin=subprocess.PIPE,
                stdout=jobs, stderr=jobs, text=True,
                env=dict(dev.env, BATON_ENDPOINTS=self.nodes,
                         PATH=dev.bin + ':' + dev.env['PATH']))

    def ours(self, command):
        """Replaces the page's folders and numbers by the actual ones."""
        command = command.replace('.baton/', self.dev.data + '/').replace(
            'baton dev', 'baton dev --data %s --port-offset %d' % (
                self.dev.data, self.dev.offset))
        return re.sub(r'(--to|verify \S+|restore \S+ \S+) (\d+)',
                      lambda found: '%s %s' % (
                          found.group(1), self.numbers[found.group(2)]),
                      command)

    def theirs(self, text):
        """Replaces the actual folders and ports by the page's."""
        text = text.replace(self.dev.data, '.baton')
        text = re.sub(r'(?<=127\.0\.0\.1:)\d+', lambda found: str(
            int(found.group()) - self.dev.offset), text)
        # The shell reports killed jobs.
        return [line for line in text.splitlines()
                if line and not re.match(r'bash: line \d+: +\d+ ', line)]

    def ended(self):
        with open(self.codes, encoding='ascii') as file:
            return len(file.readlines()) == self.typed

    def type(self, command):
        """Runs a command and returns its own output. A background job
        prints later."""
        self.typed += 1
        if not command.endswith('&'):
            command = '{ %s\n} </dev/null >%s 2>&1' % (command, self.own)
        self.bash.stdin.write('%s\ncode=$?; echo $code >>%s; (exit $code)\n'
                              % (command, self.codes))
        self.bash.stdin.flush()
        wait_for(command, self.ended)
        if command.endswith('&'):
            return []
        with open(self.own, encoding='utf-8') as file:
            return self.theirs(file.read())

    def listen(self):
        """Reads new complete lines of the background jobs."""
        with open(self.jobs, 'rb') as file:
            file.seek(self.read)
            new = file.read()
        new = new[:new.rfind(b'\n') + 1]
        self.read += len(new)
        self.told += self.theirs(new.decode())

    def learn(self, pairs):
        """Each number on the page represents exactly one actual number."""
        for page, here in pairs:
            for old, new in zip(NUMBERS.findall(page), NUMBERS.findall(here)):
                self.numbers.setdefault(old, new)
                must([known for known in self.numbers.items()
                      if old == known[0] or new == known[1]] == [(old, new)],
                     'the page has %r for %r, but before: %r' % (
                         page, here, self.numbers))

    def asks(self, command, lines):
        """True if the output matches the page."""
        pairs, missing, surplus = without(lines, self.type(command))
        self.last = 'missing %r, instead %r' % (missing, surplus)
        if missing or surplus:
            return False
        self.learn(pairs)
        return True

    def does(self, command, lines):
        """Runs a command. Lines that it doesn't print itself must come from
        background jobs."""
        pairs, missing, surplus = without(lines, self.type(command))
        must(not surplus, '%s: not on the page: %r' % (command, surplus))
        self.learn(pairs)

        def complete():
            nonlocal missing
            self.listen()
            pairs, missing, self.told = without(missing, self.told)
            self.learn(pairs)
            self.last = 'missing %r, instead %r' % (missing, self.told)
            return not missing
        wait_for(command, complete)

    def step(self, command, lines):
        ours = self.ours(command)
        try:
            if QUESTION.match(command):
                wait_for(command, lambda: self.asks(ours, lines))
            else:
                self.does(ours, lines)
        except AssertionError as error:
            raise AssertionError('%s; %s' % (error, self.last)) from error

    def end(self):
        self.bash.stdin.close()
        try:
            self.bash.wait(PATIENCE)
        except subprocess.TimeoutExpired:
            self.bash.kill()
            self.bash.wait()


def follow(dev, commands):
    with tempfile.TemporaryDirectory(prefix='baton-tour-') as folder:
        shell = Shell(dev, folder)
        try:
            for number, (command, lines) in enumerate(commands):
                shell.step(command, lines)
                if number == 1:  # the cluster is up
                    subprocess.run(
                        [os.path.join(dev.bin, 'baton'), '--endpoints',
                         shell.nodes, 'policy', 'set', 'acme', '-'],
                        input=PATIENT, text=True, check=True,
                        stdout=subprocess.DEVNULL, timeout=PATIENCE)
            shell.listen()
            must(not shell.told, 'not on the page: %r' % shell.told)
        finally:
            shell.end()  # first, because it may still start the cluster
            dev.run('down', '--wipe')


def tour(dev):
    """The tour's commands print the same output as on the page."""
    follow(dev, steps(PAGE))


def workers(dev):
    """A job runs once, workers take turns, and a lock is tried. The page has
    its cluster in another terminal."""
    start = [('./dev up --detach >/dev/null', []), ('true', [])]
    follow(dev, start + list(steps(WORKERS)))


def main():
    with tempfile.TemporaryDirectory(prefix='baton-dev-') as folder:
        return run_with(Dev(folder), tour, workers)


if __name__ == '__main__':
    sys.exit(main())
