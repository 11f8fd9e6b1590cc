"""Runs batond's verbs for a stopped node."""
import hashlib
import os
import re
import subprocess

from lab import BIN, clean_environment, equal


def batond(*arguments, code=0, program='batond', env=None, **options):
    """Returns stdout and stderr, with single blanks between all words.
    `code` None: returns (exit code, that text)."""
    options.setdefault('stdin', subprocess.DEVNULL)
    made = subprocess.run(
        [os.path.join(BIN, program)] + [str(one) for one in arguments],
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
        env=clean_environment(env), timeout=120, check=False, **options)
    text = ' '.join(made.stdout.split())
    assert 'Sanitizer' not in text and 'runtime error' not in text, made.stdout
    if code is None:
        return made.returncode, text
    equal('exit code of %r: %s' % (arguments, text), made.returncode, code)
    return text


def flags(node):
    return [text for key, value in node.settings.items()
            for text in ('--' + key, value)]


def generation_in(text):
    return int(re.search(r'generation = (\d+)', text)[1])


def recover(node, *more, **options):
    return batond('recover', '--force-new-cluster', *more, *flags(node),
                  **options)


def restore(node, path, *more, **options):
    return batond('snapshot', 'restore', path, *more, *flags(node),
                  program='baton', **options)


def says(text, *words):
    for one in words:
        assert one in text, '%r lacks %r' % (text, one)


def content(folder, without=()):
    """Returns a hash for each file, and None for each folder."""
    found = {}
    for name in set(os.listdir(folder)) - set(without):
        path = os.path.join(folder, name)
        found[name] = None
        if os.path.isfile(path):
            with open(path, 'rb') as file:
                found[name] = hashlib.sha1(file.read()).hexdigest()
    return found
