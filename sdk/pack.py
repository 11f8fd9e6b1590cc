"""Packs the libraries into a folder, with the commands that install them.

    pack.py FOLDER [LIBRARY...]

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
VERSION = json.loads((SDK / 'node' / 'package.json').read_text())['version']


def copy_of(name: str, scratch: pathlib.Path) -> pathlib.Path:
    """The tools write beside the sources, and need the license there."""
    folder = scratch / name
    shutil.copytree(SDK / name, folder, ignore=shutil.ignore_patterns(
        '.*', '__pycache__', '*.egg-info', 'build', 'dist', 'node_modules',
        '*_test.go'))
    shutil.copy(SDK.parent / 'LICENSE', folder)
    return folder


def pack_npm(folder: pathlib.Path, out: pathlib.Path, name: str) -> str:
    """The file's name doesn't depend on the scope, so the manual can use it."""
    said = subprocess.check_output(
        ['npm', 'pack', '--loglevel=error', '--foreground-scripts=false',
         '--pack-destination', out], cwd=folder, text=True)
    file = (out / said.split()[-1]).rename(out / f'baton-{name}-{VERSION}.tgz')
    return f'npm install $SDK/{file.name}'


def pack_web(_scratch: pathlib.Path, out: pathlib.Path) -> str:
    return pack_npm(SDK.parent / 'web', out, 'client')


def pack_socket_io(_scratch: pathlib.Path, out: pathlib.Path) -> str:
    return pack_npm(SDK / 'socket.io', out, 'socket.io')


def pack_node(scratch: pathlib.Path, out: pathlib.Path) -> str:
    folder = copy_of('node', scratch)
    (folder / 'node_modules').symlink_to(SDK / 'node' / 'node_modules')
    # npm warns of `prepare` as an install script, but only a clone needs it.
    about = folder / 'package.json'
    about.write_text(about.read_text().replace('"prepare"', '"prepack"'))
    return pack_npm(folder, out, 'server')


def pack_python(scratch: pathlib.Path, out: pathlib.Path) -> str:
    subprocess.run([PYTHON, '-m', 'pip', 'wheel', '--quiet', '--no-index',
                    '--no-build-isolation', '--wheel-dir', out,
                    copy_of('python', scratch)], check=True)
    wheel, = out.glob('*.whl')
    return ('python3 -m venv venv && . venv/bin/activate && '
            f'pip install $SDK/{wheel.name}')


def pack_go(scratch: pathlib.Path, out: pathlib.Path) -> str:
    """Go's package is a folder that serves as GOPROXY."""
    folder, version = copy_of('go', scratch), 'v' + VERSION
    description = (folder / 'go.mod').read_text()
    module = re.findall(r'^module (\S+)', description)[0]
    escaped = re.sub('([A-Z])', r'!\1', module).lower()
    versions = out / 'go' / escaped / '@v'
    versions.mkdir(parents=True, exist_ok=True)
    (versions / 'list').write_text(version + '\n')
    (versions / f'{version}.info').write_text(json.dumps({'Version': version}))
    (versions / f'{version}.mod').write_text(description)
    with zipfile.ZipFile(versions / f'{version}.zip', 'w',
                         zipfile.ZIP_DEFLATED) as archive:
        for file in sorted(filter(pathlib.Path.is_file, folder.rglob('*'))):
            archive.write(file,
                          f'{module}@{version}/{file.relative_to(folder)}')
    return (f'GOPROXY=file://$SDK/go GONOSUMDB={module.split("/")[0]} '
            f'go get {module}@{version}')


# Each function returns the command that installs its package.
LIBRARIES = {'web': ('browser', pack_web), 'node': ('Node.js', pack_node),
             'socket.io': ('Socket.IO', pack_socket_io),
             'python': ('Python', pack_python), 'go': ('Go', pack_go)}


def main() -> None:
    out = pathlib.Path(sys.argv[1]).resolve()
    out.mkdir(parents=True, exist_ok=True)
    chosen = [LIBRARIES[name] for name in sys.argv[2:] or LIBRARIES]
    with tempfile.TemporaryDirectory(prefix='baton-sdk-') as scratch:
        # `baton dev` prints these lines: see cli/dev/dev_install.h.
        (out / 'INSTALL').write_text(''.join(
            f'{title:10} {pack(pathlib.Path(scratch), out)}\n'
            for title, pack in chosen))


if __name__ == '__main__':
    main()
