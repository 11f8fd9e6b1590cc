"""Runs the commands that `baton dev` prints for the libraries, and then a
program with each library. The tools have empty caches, and no registry."""
import os
import pathlib
import re
import shutil

from roots import ROOT, output

from lab import equal
from manual_blocks import blocks

PAGE = '''// app.mjs
import { connect } from "@baton/client";
const [url] = process.env.BATON_RELAYS.split(",");
const baton = await connect(url, { token: process.env.TOKEN });
const term = await new Promise((leads) => baton.lead("user", leads));
console.log("under epoch", term.epoch);
await baton.close();
'''
SOCKETS = '''// app.mjs
import { attach } from "@baton/socket.io";
import { connect } from "@baton/socket.io/client";
console.log(typeof attach, typeof connect);
'''
RUNS = {'.mjs': 'node', '.py': 'python3', '.go': 'go run'}


def example(library, kind):
    """Its first comment names its file. Each library gets a job of its own."""
    return blocks('sdk/%s/README.md' % library, kind)[0].replace(
        'nightly-report', 'report-' + library)


def start_app(folder, title):
    """An app of Socket.IO has that package already."""
    folder.mkdir()
    (folder / 'go.mod').write_text('module app\n\ngo 1.19\n')
    (folder / 'package.json').write_text('{}')
    if title == 'Socket.IO':
        shutil.copytree(ROOT + '/sdk/socket.io/node_modules',
                        folder / 'node_modules')
        (folder / 'package.json').write_text(
            '{"dependencies": {"socket.io": "4"}}')


def follow(lab, screen, env=None):
    """`screen` is the output of a running `baton dev`. `env` is for the
    commands that copy files out of its container."""
    apps = {'browser': PAGE, 'Node.js': example('node', 'js'),
            'Socket.IO': SOCKETS, 'Python': example('python', 'python'),
            'Go': example('go', 'go')}
    paragraph = screen.split('To install a library')[1].split('\n\n')[0]
    commands = dict(re.findall(r'^  (\S+) +(.*)', paragraph, re.MULTILINE))
    first = [re.search(r'servers +(.*?)   sets', screen)[1],
             commands.pop('first', '')]
    equal('libraries', list(commands), list(apps))
    env = dict(env or {}, HOME=lab.folder, PATH=os.environ['PATH'],
               TOKEN=re.search('token = "(.*)"', screen)[1], GOPROXY='off',
               GOFLAGS='-modcacherw', PIP_NO_INDEX='1', npm_config_offline='1',
               GOCACHE=output('go', 'env', 'GOCACHE').strip())
    for title, text in apps.items():
        file = pathlib.Path(lab.folder, 'my ' + title, text.split()[1])
        start_app(file.parent, title)
        file.write_text(text)
        script = first + [commands[title], RUNS[file.suffix] + ' ' + file.name]
        said = output('sh', '-ec', '\n'.join(script), cwd=file.parent, env=env)
        wanted = 'function function' if text is SOCKETS else 'under epoch'
        assert wanted in said, (title, said)
