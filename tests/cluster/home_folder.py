"""Runs the command `baton` with the folder of the lab as its home."""
import os
import subprocess

from lab import BIN, Lab, clean_environment, equal


def baton(lab: Lab, *words: str, code: int = 0, **env: str) -> str:
    """Runs in the lab's folder, which is also its home. Returns the output."""
    made = subprocess.run(
        [os.path.abspath(os.path.join(BIN, 'baton')), *words], cwd=lab.folder,
        env=clean_environment(dict(env, XDG_CONFIG_HOME='', HOME=lab.folder)),
        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT, text=True, timeout=60, check=False)
    equal('exit code of %r: %s' % (words, made.stdout), made.returncode, code)
    return made.stdout


def says(text: str, *parts: str) -> None:
    for part in parts:
        assert part in text, '%r lacks %r' % (text, part)


def write(lab: Lab, name: str, text: str) -> str:
    path = os.path.join(lab.folder, name)
    os.makedirs(os.path.dirname(path), exist_ok=True)
    with open(path, 'w', encoding='utf-8') as file:
        file.write(text)
    return path
