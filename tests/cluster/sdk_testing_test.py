"""Runs the examples of docs/build/testing.md, in which the libraries start
`baton dev`."""
import os
import pathlib
import re
import shutil
import subprocess
import sys

from lab import BIN, clean_environment, equal, run, until
from manual_blocks import ROOT, blocks, without_delays

BATON = os.path.abspath(os.path.join(BIN, 'baton'))
BLOCKS = {kind: blocks('docs/build/testing.md#Pages and data', kind)[0]
          for kind in ('js', 'python', 'go')}
TWO_CLIENTS = 'docs/build/tokens.md#An app with both users and jobs'
GO_HEAD = '''package app
import ("context"; "fmt"; "os"; "testing")
import baton "baton.example/baton.git/sdk/go"
'''
# Stands for @baton/cli's launcher. It leaves a sign of its use.
LAUNCHER = '''#!/bin/sh
mkdir "$TMPDIR/../used"
exec "%s" "$@"
''' % BATON


class App:
    """An app's folder, with a folder below it for its tests."""

    def __init__(self, lab, command):
        self.folder = pathlib.Path(lab.folder)
        self.command = command
        for name in ('tests', 'tmp', 'path', 'node_modules/.bin'):
            (self.folder / name).mkdir(parents=True)
        (self.folder / 'path/mkdir').symlink_to(shutil.which('mkdir'))

    def write(self, name, text):
        (self.folder / 'tests' / name).write_text(text)

    def run(self, code=0, **env):
        """Returns the output, once the server's folder is gone."""
        made = subprocess.run(
            self.command, cwd=self.folder / 'tests', text=True, check=False,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=120,
            env=clean_environment({
                'PATH': str(self.folder / 'path'),
                'TMPDIR': str(self.folder / 'tmp'),
                'PYTHONPATH': str(ROOT / 'sdk/python'), **env}))
        equal(made.stdout, made.returncode, code)
        return made.stdout

    def leftovers(self):
        return list((self.folder / 'tmp').glob('baton-dev-*'))

    def passes(self, **env):
        said = without_delays(self.run(**env))
        assert re.fullmatch(r'http://[\d.:]+ eyJ\S+\n(PASS\n)?', said), said
        equal('left over', self.leftovers(), [])

    def finds_the_program(self):
        assert 'set BATON_CLI' in self.run(1)
        (self.folder / 'path/baton').symlink_to(BATON)
        self.passes()
        launcher = self.folder / 'node_modules/.bin/baton'
        launcher.write_text(LAUNCHER)
        launcher.chmod(0o755)
        self.passes(BATON_CLI=BATON)
        assert not (self.folder / 'used').exists(), 'the variable comes first'
        said = self.run(1, BATON_RELAY_PROFILE='hasty')
        assert "didn't start" in said and 'default, fast' in said, said
        assert (self.folder / 'used').exists(), '@baton/cli comes before PATH'

    def ends_with_the_test(self, code):
        self.run(code, BATON_CLI=BATON)
        until("the server's end", lambda: not self.leftovers())


def node(lab):
    """A page's token works, and a forgotten server doesn't hold the test."""
    app = App(lab, [shutil.which('node'), 'app.mjs'])
    package = app.folder / 'node_modules/@baton/server'
    subprocess.run(['npm', 'run', '--silent', 'prepare', '--', '--outDir',
                    package / 'dist'], check=True, cwd=ROOT / 'sdk/node')
    shutil.copy(ROOT / 'sdk/node/package.json', package)
    app.write('app.mjs', BLOCKS['js'])
    app.finds_the_program()
    app.write('app.mjs', '''
import assert from "node:assert";
import { connect } from "%s/build/web/node.js";
import { Baton } from "@baton/server";
import { startServer } from "@baton/server/testing";
const [server, other] = await Promise.all([startServer(), startServer()]);
const token = server.token("bob");
const page = await connect(server.url, { device: "pc", token });
const { epoch } = await new Promise((leads) => page.lead("user", leads));
assert.ok(await server.client().verify("bob", epoch));
assert.ok(!(await other.client().verify("bob", epoch)));
assert.ok(!(await server.jobs().verify("bob", epoch)));
Object.assign(process.env, server.env);
%s
assert.ok(await users.verify("bob", epoch));
assert.ok(!(await jobs.verify("bob", epoch)));
await page.close();''' % (ROOT, blocks(TWO_CLIENTS, 'js')[0]))
    app.ends_with_the_test(0)


def python(lab):
    app = App(lab, [sys.executable, '-B', '-X', 'dev', 'app.py'])
    app.write('app.py', BLOCKS['python'])
    app.finds_the_program()
    app.write('app.py', '''
import os, baton, baton.testing
server = baton.testing.Server()
token = server.token('job', permissions=['baton:backend'])
with baton.Client(server.url, token) as own, server.client() as client:
    own.set_state('bob', 'n', 7)
    assert client.get_state('bob', 'n')['value'] == 7
os.environ.update(server.env)
%s
jobs.set_state('bob', 'n', 8)
assert users.get_state('bob', 'n')['value'] == 7
assert server.jobs().get_state('bob', 'n')['value'] == 8
os.kill(os.getpid(), 9)''' % blocks(TWO_CLIENTS, 'python')[0])
    app.ends_with_the_test(-9)


def go(lab):
    app = App(lab, ['./app.test', '-test.run', 'Theme'])
    app.write('go.mod', (ROOT / 'tests/sdk/go.mod').read_text().replace(
        '../..', str(ROOT)).replace('worker', 'app'))
    app.write('app_test.go', GO_HEAD + BLOCKS['go'] + '''
func TestExit(t *testing.T) {
    server := batontest.Start(t, batontest.Options{})
    token := server.Token(baton.Claims{
        User: "job", Permissions: []string{"baton:backend"}})
    own, _ := baton.New(baton.Options{
        Relays: []string{server.URL}, Token: token})
    ctx := context.Background()
    own.SetState(ctx, "bob", "n", 7, baton.WriteOptions{})
    apart, err := server.Jobs.GetState(ctx, "bob", "n")
    if err != nil || apart.Revision > 0 {
        t.Fatal(apart, err)
    }
    if got, _ := server.Client.GetState(ctx, "bob", "n"); got.Revision > 0 {
        os.Exit(7)
    }
}''')
    subprocess.run(['go', 'test', '-c', '-vet=off'], cwd=app.folder / 'tests',
                   check=True, env=dict(os.environ, GOPROXY='off'))
    app.finds_the_program()
    app.command[-1] = 'Exit'
    app.ends_with_the_test(7)


if __name__ == '__main__':
    run([node, python, go])
