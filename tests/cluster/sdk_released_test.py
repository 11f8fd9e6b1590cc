"""Runs the server examples from each release's READMEs twice, unchanged, with
today's libraries. A program that skips its work still exits with 0, so the test
judges what each run has printed.

tests/browser/scenarios/34d-released-examples.mjs does the same for pages, and
sdk/socket.io/test/cluster.test.mjs for Socket.IO."""
import pathlib
import re
import subprocess
import sys
import time
from collections.abc import Iterator
from typing import NamedTuple

import release
from gateway import Gateway, backend_token
from lab import BIN, Lab, Skip, clean_environment, equal, run
from manual_blocks import ROOT, blocks_in

PAGES = ('README.md', 'sdk/node/README.md', 'sdk/python/README.md',
         'sdk/go/README.md')
# In 0.3.0, all examples are for pages.
EXAMPLES_N = {'0.1.0': 2, '0.3.0': 0, '0.4.0': 6, '0.5.0': 11}
COMMANDS = {'mjs': ['node'], 'py': [sys.executable, '-B'], 'sh': ['sh', '-e'],
            'go': ['go', 'run']}

# The fragments assume these names. Each function does three steps of work.
PYTHON_APP = '''
import threading
from datetime import date
import baton
steps, worked = range(3), threading.Event()
def write(step, fence): print('step', step, 'under epoch', fence)
def report(fence=1):
    for step in steps: write(step, fence)
    worked.set()
migrate = send_reminders = report
%s
if 'elector' in globals(): worked.wait()
'''
NODE_APP = '''
import { Baton, HeldError } from "@baton/server";
const baton = new Baton();
const report = (epoch) =>
  [0, 1, 2].forEach((step) => console.log("step", step, "under epoch", epoch));
const migrate = (term) => report(term.epoch);
const scheduler = {
  start: (epoch) => (report(epoch), process.kill(process.pid)),
  stop() {},
};
const server = { close: () => process.exit() };
let leaderUrl;
%s'''
REPORT = '''#!/bin/sh
for step in 0 1 2; do echo step $step under epoch $BATON_EPOCH; done
'''


class Example(NamedTuple):
    suffix: str
    code: str

    def expected(self) -> list[list[str]]:
        """Returns the steps of both runs. A step without a number is ''."""
        steps = [''] if 'echo' in self.code else ['0', '1', '2']
        is_daily = re.search(r'baton[. ]once|client\.Once', self.code)
        return [steps, [] if is_daily else steps]


def examples_of(page: str, text: str) -> Iterator[Example]:
    if page == 'README.md':
        for code in blocks_in(text, 'python'):
            yield Example('py', PYTHON_APP % code)
        for code in re.findall(r'baton (?:elect|once) jobs/[^`&\n]*', text):
            yield Example('sh', code)
        return
    for kind, suffix, app in (('js', 'mjs', '%s'), ('ts', 'mjs', NODE_APP),
                              ('python', 'py', '%s'), ('py', 'py', PYTHON_APP),
                              ('go', 'go', '%s')):
        for code in blocks_in(text, kind):
            yield Example(suffix, app % code)


def released_examples(commit: str) -> Iterator[Example]:
    def git(*arguments: str) -> str:
        return str(release.must(['git', *arguments], cwd=ROOT), 'utf-8')

    if not release.has_commit(commit):
        raise Skip('this copy lacks commit %s: git fetch --unshallow' % commit)
    for page in git('ls-tree', '--name-only', commit, *PAGES).split():
        yield from examples_of(page, git('show', '%s:%s' % (commit, page)))


def link_libraries(folder: pathlib.Path) -> None:
    release.must([sys.executable, f'{ROOT}/sdk/pack.py', str(folder), 'node'])
    package = folder / 'node_modules/@baton/server'
    package.mkdir(parents=True)
    release.must(['tar', '-xf', str(*folder.glob('*.tgz')),
                  '--strip-components=1'], cwd=package)
    (folder / 'baton').symlink_to(ROOT / 'sdk/python/baton')
    module = (ROOT / 'sdk/go/go.mod').read_text().split()[1]
    (folder / 'go.mod').write_text(
        f'module example\ngo 1.19\nrequire {module} v0.0.0\n'
        f'replace {module} => {ROOT}/sdk/go\n')
    (folder / 'report').write_text(REPORT)
    (folder / 'report').chmod(0o755)


def steps_of(example: Example, folder: pathlib.Path,
             env: dict[str, str]) -> list[str]:
    file = folder / ('example.' + example.suffix)
    file.write_text(example.code)
    ran = subprocess.run(COMMANDS[example.suffix] + [file.name], cwd=folder,
                         env=clean_environment(env), capture_output=True,
                         text=True, timeout=300, check=False)
    assert ran.returncode == 0, (example.code, ran.stderr)
    return re.findall(r'(?:step (\d) under )?epoch [1-9]', ran.stdout)


def each_example_works_twice(lab: Lab) -> None:
    folder = pathlib.Path(lab.folder, 'app')
    folder.mkdir()
    link_libraries(folder)
    cluster = lab.cluster(size=1)
    env = {'BATON_RELAYS': 'http://' + Gateway(lab, cluster).start().address,
           'BATON_ENDPOINTS': cluster.endpoints(), 'GOPROXY': 'off',
           'PATH': '%s:%s' % (pathlib.Path(BIN).resolve(),
                              clean_environment()['PATH']),
           # It's noon there, so the date doesn't change during the test.
           'TZ': 'NOON%+d' % (time.gmtime().tm_hour - 12)}
    wrong = []
    for version, commit in release.COMMITS.items():
        examples = list(released_examples(commit))
        equal('examples of ' + version, len(examples), EXAMPLES_N[version])
        for n, example in enumerate(examples):
            env['BATON_BACKEND_TOKEN'] = backend_token(ns=f'{commit}-{n}')
            steps = [steps_of(example, folder, env) for _ in range(2)]
            if steps != example.expected():
                print(example.code)
                wrong.append((version, example.suffix, steps))
    equal('examples that did the wrong steps', wrong, [])


if __name__ == '__main__':
    run([each_example_works_twice])
