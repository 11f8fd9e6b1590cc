"""Renders deploy/kubernetes/ from the chart in deploy/helm/ (./dev chart).

Each file names a hash of the chart and its own text. So a test without Helm
notices if one of them was changed alone."""
import glob
import hashlib
import os
import re
import subprocess

ROOT = os.path.dirname(
    os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
CHART = ROOT + '/deploy/helm'
NAMES = ('nodes.yaml', 'relays.yaml')
HEAD = '''# Made by ./dev chart from deploy/helm (%s). Change your own copy:
# docs/reference/kubernetes.md has the steps.
'''


def read(path):
    with open(path, encoding='utf-8') as file:
        return file.read()


def with_head(text):
    sources = ''.join(read(path) for path in sorted(
        glob.glob(CHART + '/**/*.*', recursive=True)))
    return HEAD % hashlib.sha256(
        (sources + text).encode()).hexdigest()[:12] + text


def is_current(name):
    text = read(ROOT + '/deploy/kubernetes/' + name)
    return text == with_head(text.split('\n', HEAD.count('\n'))[-1])


def rendered(name):
    text = subprocess.check_output(
        ['helm', 'template', 'baton', CHART, '--namespace', 'baton', '--values',
         CHART + '/plain.yaml', '--show-only', 'templates/' + name], text=True)
    text = re.sub(r'^(# Source: .*)?\n', '', text, flags=re.MULTILINE)
    return with_head(text.removeprefix('---\n'))


if __name__ == '__main__':
    for one in NAMES:
        made = rendered(one)
        with open(ROOT + '/deploy/kubernetes/' + one, 'w',
                  encoding='utf-8') as out:
            out.write(made)
