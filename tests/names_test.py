"""The names of deploy/names.json are in step with their uses, and stay so after
./dev rename."""
import pathlib
import shutil
import subprocess
import sys

from cases import must, run_in_folders

ROOT = pathlib.Path(__file__).resolve().parents[1]
sys.path.append(str(ROOT / 'site_scons'))

import owned_names  # noqa: E402
from owned_names import KINDS, NAMES  # noqa: E402

OTHERS = ['deploy/names.json', 'deploy/compose.yaml', 'sdk/go/README.md',
          'sdk/python/README.md', 'site_scons/owned_names.py',
          'site_scons/catalog.py', 'site_scons/version.py']


def all_files_are_in_step(_folder: str) -> None:
    wrong = owned_names.check()
    must(not wrong, wrong)


def renaming_leaves_nothing_behind(folder: str) -> None:
    def run(*command: str) -> str:
        return subprocess.run(command, cwd=folder + '/site_scons', text=True,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                              check=False).stdout

    def rename(*words: str) -> str:
        return run(sys.executable, '-B', 'owned_names.py', *words)

    def check() -> str:
        return run(sys.executable, '-Bc',
                   'import owned_names; print(end=owned_names.check())')

    for name in OTHERS + [about.manifest for about in KINDS.values()]:
        pathlib.Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(ROOT / name, pathlib.Path(folder, name))
    run('git', 'init', folder)
    run('git', 'add', folder)
    must('such as @' in rename('npm', 'acme'), 'a scope without @ was taken')
    for kind, about in KINDS.items():
        must(about.manifest in rename(kind, about.example), kind)
    must(not (wrong := check()), wrong)
    stale = pathlib.Path(folder, 'sdk/go/README.md')
    text = stale.read_text()
    stale.write_text(text + KINDS['go'].placeholder)
    must('sdk/go/README.md has' in check(), 'a placeholder was overlooked')
    stale.write_text(text)
    for kind, name in NAMES.items():
        rename(kind, name)
    must(not (changes := run('git', 'diff')), changes)


if __name__ == '__main__':
    sys.exit(run_in_folders(all_files_are_in_step,
                            renaming_leaves_nothing_behind))
