"""Reads, checks and applies the patches in tests/mutants/.

A patch begins with these fields, an empty line, and optional remarks:

    Mutant: its name
    Plants: the bug, in a sentence
    Killed-by: rules, one of which must detect the bug. "ASSERT text" means an
        assertion whose condition contains that text
    Hides: rules that detect the bug later. One of them must fail when all other
        rules are off. A semicolon separates sets that are tested separately
    Core: yes or no
    Scenario: a scenario that shows the bug, in case the swarm misses it
    Sweep: the same for a sweep, where a missed expectation is the rule SWEEP
    Store: real, if only baton-sim-lmdb shows the bug
    Waits-for: what the simulator still lacks to show the bug
    Noticed-with: for a disabled rule, a mutant that must now survive a seed
        that killed it
    Noticed-by-counter: for a disabled fault, the counter that must stay 0"""
import glob
import os
import re
import subprocess

from commands import ROOT

PATCHES = os.path.join(ROOT, 'tests/mutants')
# The folders whose names a patch may use.
FOLDERS = ('client', 'domain', 'health', 'host', 'node', 'proto', 'raft',
           'relay', 'session', 'sim', 'store', 'transport', 'util')

COMMENT_OR_LITERAL = re.compile(
    r"""/\*.*?\*/|//[^\n]*|"(?:\\.|[^"\\\n])*"|'(?:\\.|[^'\\\n])'""", re.S)
FIELD_OR_CALL = re.compile(r'(?:->|\.)([A-Za-z_]\w*)|\b([A-Za-z_]\w*)\(')
# A name behind a type, or behind "#define".
DECLARED = re.compile(r'\b(?!return\b|else\b)\w+ \**(?=(\w+))')


class Broken(Exception):
    """The mutant can't run. The text has the reason."""


class Mutant:
    def __init__(self, path: str) -> None:
        self.path = path
        self.name = os.path.basename(path).removesuffix('.patch')
        with open(path, encoding='utf-8') as file:
            header, _, body = file.read().partition('\n\n')
        fields = dict(re.findall(r'^([A-Z][A-Za-z-]+): (.*)$', header, re.M))
        self.files: list[str] = re.findall(r'^\+\+\+ b/(\S+)', body, re.M)
        self.what = fields.get('Plants', '')
        self.killers = [name.strip() for name
                        in fields.get('Killed-by', '').split(',') if name]
        self.hides = [rules.replace(',', ' ').split()
                      for rules in fields.get('Hides', '').split(';')
                      if rules.strip()]
        self.core = fields.get('Core') == 'yes'
        self.simulator = ('baton-sim-lmdb' if fields.get('Store') == 'real'
                          else 'baton-sim')
        self.scenario = fields.get('Scenario', '')
        if self.scenario and '/' not in self.scenario:
            self.scenario = f'sim/scenarios/{self.scenario}.scn'
        self.sweep = fields.get('Sweep', '')
        self.waits = fields.get('Waits-for', '')
        self.noticed_with = fields.get('Noticed-with', '')
        self.counter = fields.get('Noticed-by-counter', '')
        if fields.get('Mutant') != self.name or not self.what:
            raise Broken('%s: "Mutant:" isn\'t its name, or "Plants:" is '
                         'missing' % path)
        if not (self.killers or self.noticed_with or self.counter):
            raise Broken('%s: no field says how it is detected' % path)

    def apply(self, tree: str, *options: str) -> None:
        done = subprocess.run(
            ['patch', '-p1', '--batch', '--forward', '--fuzz=0', '--silent',
             '--reject-file=-', *options, '--input', self.path], cwd=tree,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        if done.returncode != 0:
            raise Broken('does not apply: ' + done.stdout.strip())


def named(name: str) -> Mutant:
    path = os.path.join(PATCHES, name + '.patch')
    if not os.path.exists(path):
        raise Broken('there is no ' + name)
    return Mutant(path)


def all_mutants() -> list[Mutant]:
    return [Mutant(path) for path in sorted(glob.glob(PATCHES + '/*.patch'))]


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


def check() -> str:
    """Returns the problems with the patches as text. Each must apply to the
    current sources without fuzz, and use only names that exist."""
    wrong = ''
    in_sources = names_in_sources()
    for name in sorted(os.listdir(PATCHES)):
        try:
            mutant = Mutant(os.path.join(PATCHES, name))
            mutant.apply(ROOT, '--dry-run')
            check_names(mutant, in_sources)
            if mutant.noticed_with:
                named(mutant.noticed_with)
            if not os.path.exists(os.path.join(ROOT, mutant.scenario)):
                raise Broken('there is no ' + mutant.scenario)
        except Broken as why:
            wrong += '%s: %s\n' % (name, why)
    return wrong
