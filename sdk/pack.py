"""Packs the libraries for Node.js, Python and Go into a folder.

    pack.py FOLDER

`./dev sdk` installs the tools, and calls this."""
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import zipfile

SDK = pathlib.Path(__file__).resolve().parent
# Debian's pip and setuptools belong to Debian's Python.
PYTHON = '/usr/bin/python3'


def copy_of(name: str, scratch: pathlib.Path) -> pathlib.Path:
    """The tools write beside the sources, and need the license there."""
    folder = scratch / name
    shutil.copytree(SDK / name, folder, ignore=shutil.ignore_patterns(
        '.*', '__pycache__', '*.egg-info', 'build', 'dist', 'node_modules'))
    shutil.copy(SDK.parent / 'LICENSE', folder)
    return folder


def pack_node(folder: pathlib.Path, out: pathlib.Path) -> None:
    (folder / 'node_modules').symlink_to(SDK / 'node' / 'node_modules')
    subprocess.run(['npm', 'pack', '--silent', '--pack-destination', out],
                   cwd=folder, check=True, stdout=subprocess.DEVNULL)


def pack_python(folder: pathlib.Path, out: pathlib.Path) -> None:
    subprocess.run([PYTHON, '-m', 'pip', 'wheel', '--quiet', '--no-index',
                    '--no-build-isolation', '--wheel-dir', out, folder],
                   check=True)


def pack_go(folder: pathlib.Path, out: pathlib.Path, version: str) -> None:
    """Go's package is a folder that serves as GOPROXY."""
    description = (folder / 'go.mod').read_text()
    module = re.findall(r'^module (\S+)', description)[0]
    versions = out / 'go' / module / '@v'
    versions.mkdir(parents=True, exist_ok=True)
    (versions / 'list').write_text(version + '\n')
    (versions / f'{version}.info').write_text(json.dumps({'Version': version}))
    (versions / f'{version}.mod').write_text(description)
    with zipfile.ZipFile(versions / f'{version}.zip', 'w',
                         zipfile.ZIP_DEFLATED) as archive:
        for file in sorted(filter(pathlib.Path.is_file, folder.rglob('*'))):
            archive.write(file,
                          f'{module}@{version}/{file.relative_to(folder)}')


def main() -> None:
    out = pathlib.Path(sys.argv[1]).resolve()
    out.mkdir(parents=True, exist_ok=True)
    version = json.loads((SDK / 'node' / 'package.json').read_text())['version']
    with tempfile.TemporaryDirectory(prefix='baton-sdk-') as name:
        scratch = pathlib.Path(name)
        pack_node(copy_of('node', scratch), out)
        pack_python(copy_of('python', scratch), out)
        pack_go(copy_of('go', scratch), out, 'v' + version)


if __name__ == '__main__':
    main()
