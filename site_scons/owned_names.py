"""The names that need an owner before Baton is published.

    owned_names.py [KIND NAME]

deploy/names.json has them. Imports and manifests can't refer to that file, so
`./dev rename` rewrites them, and check/names finds those left behind."""
import json
import pathlib
import re
import subprocess
import sys
from collections.abc import Iterator
from typing import NamedTuple

from catalog import ROOT
from version import VERSION

FILE = ROOT + '/deploy/names.json'
NAMES: dict[str, str] = json.loads(pathlib.Path(FILE).read_bytes())
# These keep the placeholders.
EXEMPT = ('deploy/names.json', 'site_scons/owned_names.py', 'web/released/')


class Kind(NamedTuple):
    placeholder: str
    shape: str
    example: str
    manifest: str  # a file that must use the name


KINDS = {
    'go': Kind('baton.example/baton.git/sdk/go',
               r'[a-z0-9-]+(\.[a-z0-9-]+)+(/[\w.-]+)*/sdk/go',
               'github.com/acme/baton/sdk/go', 'sdk/go/go.mod'),
    'npm': Kind('@baton', r'@[a-z0-9][a-z0-9-]*', '@acme', 'web/package.json'),
    # A wheel's name has no hyphen. PyPI takes it and the underscore as equal.
    'python': Kind('baton', r'[a-z0-9]+(_[a-z0-9]+)*', 'acme_baton',
                   'sdk/python/pyproject.toml'),
    'image': Kind('baton',
                  r'([a-z0-9.-]+(:\d+)?/)?([a-z0-9._-]+/)*[a-z0-9._-]+',
                  'registry.example/acme/baton', 'deploy/helm/values.yaml'),
    'site': Kind('https://baton.example/manual', r'https://[\w.-]+(/[\w.-]+)*',
                 'https://acme.example/baton', 'sdk/python/pyproject.toml'),
    'maintainer': Kind('maintainers@example.org', r'[\w.+-]+@[\w.-]+',
                       'baton@acme.example', 'deploy/debian/control'),
}


def spellings(kind: str, name: str) -> list[tuple[str, str]]:
    """Returns each text that the name leads to, after a pattern in which %s
    stands for it. The patterns skip other uses of a word such as `baton`."""
    repository = name.removesuffix('/sdk/go').removesuffix('.git')
    return {
        'go': [(r'(?<![\w.-])%s', name),
               (r'(?<=GONOSUMDB=|GOPRIVATE=)%s(?= )', name.split('/')[0]),
               (r'(?<=insteadOf https://)%s$', repository)],
        'npm': [(r'(?<!\w)%s(?=\\?/|["\'])', name)],
        'python': [(r'(?<=^\[project\]\nname = ")%s(?=")', name),
                   (r'(?<=python/README\.md\) \| `)%s(?=`)', name),
                   (r'\b%s(?=-[\w.*-]+\.whl)', name)],
        'image': [(r'(?<![\w./-])%s(?=:' + re.escape(VERSION) + ')', name),
                  (r'(?<=repository: )%s$', name)],
        'site': [(r'(?<!insteadOf )%s(?![\w-])', name)],
        'maintainer': [('(?<=<)%s(?=>)', name)],
    }[kind]


def replaced(text: str, kind: str, old: str, new: str) -> str:
    for (pattern, before), (_, after) in zip(spellings(kind, old),
                                             spellings(kind, new)):
        if before in text:
            text = re.sub(pattern % re.escape(before), after, text, flags=re.M)
    return text


def texts() -> Iterator[tuple[pathlib.Path, str]]:
    """Git lists no links and no binary files here."""
    listed = subprocess.check_output(['git', 'grep', '-Ilz', ''], cwd=ROOT,
                                     text=True)
    for name in listed.split('\0')[:-1]:
        if not name.startswith(EXEMPT):
            path = pathlib.Path(ROOT, name)
            yield path, path.read_bytes().decode(errors='surrogateescape')


def check() -> str:
    """Returns a line for each file that is out of step."""
    wrong = []
    for kind, name in NAMES.items():
        about = KINDS[kind]
        manifest = pathlib.Path(ROOT, about.manifest).read_text('utf-8')
        if replaced(manifest, kind, name, '') == manifest:
            wrong.append('%s lacks the name %s; change names only with '
                         './dev rename\n' % (about.manifest, name))
        if name != about.placeholder:
            wrong += ['%s has %s in place of %s\n'
                      % (path.relative_to(ROOT), about.placeholder, name)
                      for path, text in texts()
                      if replaced(text, kind, about.placeholder, name) != text]
    return ''.join(wrong)


def rename(kind: str, name: str) -> None:
    if not re.fullmatch(KINDS[kind].shape, name, re.ASCII):
        sys.exit('dev: expected a name such as %s, not "%s"'
                 % (KINDS[kind].example, name))
    for path, text in texts():
        changed = replaced(text, kind, NAMES[kind], name)
        if changed != text:
            path.write_bytes(changed.encode(errors='surrogateescape'))
            print(path.relative_to(ROOT))
    pathlib.Path(FILE).write_text(
        json.dumps({**NAMES, kind: name}, indent=2) + '\n', 'utf-8')


def main(words: list[str]) -> None:
    if not words:
        for kind, name in NAMES.items():
            print('%-11s %s' % (kind, name))
    elif len(words) == 2 and words[0] in KINDS:
        rename(*words)
    else:
        sys.exit('usage: ./dev rename [%s NAME]' % '|'.join(KINDS))


if __name__ == '__main__':
    main(sys.argv[1:])
