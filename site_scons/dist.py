"""Packs the static programs of one machine as a tarball, as packages for npm,
and as a container image. It compiles nothing, and needs neither npm nor a
container engine. Equal files give equal archives."""
import functools
import glob
import gzip
import hashlib
import io
import json
import os
import re
import subprocess
import tarfile
from typing import Any, NamedTuple

import version
from catalog import ROOT
from owned_names import NAMES
from version import VERSION

SHARE = ROOT + '/build/portable/share/'
LAUNCHER = 'deploy/npm/baton.cjs'
INSTALLER = 'deploy/tarball/install.sh'
UNITS = {'batond.service': 'deploy/debian/baton.batond.service',
         'baton-relay.service': 'deploy/debian/baton-relay.service'}
LICENSES = 'share/doc/baton/licenses/'

# In the tarball and the image, these are one file (deploy/tarball/multicall.c).
# npm installs no links, so its packages have each of them alone.
MULTICALL = ('baton', 'baton-relay', 'baton-sim', 'baton-token')

# Each machine's name in npm, and in images.
NPM_CPU = {'x86_64': 'x64', 'aarch64': 'arm64'}
IMAGE_CPU = {'x86_64': 'amd64', 'aarch64': 'arm64'}

# The packages of the archives that no package of the root lists. dev.d/dist.sh
# compiles them.
UNLISTED = {'libcurl.a': 'curl', 'libwslay.a': 'libwslay-dev'}

NOTICE = '''\
Baton is under the Apache License 2.0, which LICENSE has. These files also
contain parts of the following packages of Debian. Each has its licence in this
folder, beside the common texts that it refers to.

%s
The programs are linked statically with the GNU C Library (LGPL 2.1 or later)
and GNU libunistring (LGPL 3 or later). You may change these libraries, and link
the programs with your versions. baton-%s-sources.tar, which is published beside
this file, has the sources of both, of Baton, and of the image's BusyBox (GPL
2). There, docs/reference/packages.md has the steps.
'''

# It is fixed, because volumes outlive an image.
USER = 10001
IMAGE_PACKAGES = {'busybox-static', 'ca-certificates'}
APPLETS = 'cat cp cut df du grep ls mkdir mv ps rm sed sh sleep tar'.split()


class Entry(NamedTuple):
    data: bytes = b''
    mode: int = 0o644
    kind: bytes = tarfile.REGTYPE
    target: str = ''
    owner: int = 0


Tree = dict[str, Entry]
FOLDER = Entry(mode=0o755, kind=tarfile.DIRTYPE)


def read(path: str, mode: int = 0o644) -> Entry:
    with open(path, 'rb') as file:
        return Entry(file.read(), mode)


def as_json(value: Any) -> Entry:
    return Entry(json.dumps(value, indent=2).encode() + b'\n')


def tar(tree: Tree, prefix: str = '') -> bytes:
    entries = {prefix + path: entry for path, entry in tree.items()}
    for path in list(entries):
        while path := os.path.dirname(path):
            entries.setdefault(path, FOLDER)
    out = io.BytesIO()
    with tarfile.open(fileobj=out, mode='w') as archive:
        for path, entry in sorted(entries.items()):
            info = tarfile.TarInfo(path)
            info.size = len(entry.data)
            info.mode, info.type = entry.mode, entry.kind
            info.linkname, info.mtime = entry.target, version.source_time()
            if entry.kind == tarfile.LNKTYPE:
                info.linkname = os.path.dirname(path) + '/' + entry.target
            info.uid = info.gid = entry.owner
            archive.addfile(info, io.BytesIO(entry.data))
    return out.getvalue()


def compressed(data: bytes) -> bytes:
    return gzip.compress(data, mtime=0)


def write(path: str, tree: Tree, prefix: str = '') -> None:
    with open(path, 'wb') as file:
        file.write(compressed(tar(tree, prefix)))


# --- licences -----------------------------------------------------------------


def folder_of(machine: str) -> str:
    return '%s/build/portable/%s' % (ROOT, machine)


@functools.cache
def owners(machine: str) -> dict[str, str]:
    """Returns the package of each archive, by the archive's name."""
    found = dict(UNLISTED)
    for path in glob.glob(folder_of(machine) + '/packages/*.files'):
        for name in re.findall(r'[^/\n]+\.a$', read(path).data.decode(), re.M):
            found[name] = os.path.basename(path).split('_')[0]
    return found


def linked_packages(machine: str, files: list[str]) -> set[str]:
    """Reads the linker's maps, so that no library can enter without its
    licence, or from outside of the root."""
    archives = {os.path.realpath(os.path.join(ROOT, archive))
                for path in files if path.endswith('.map') and '/debug/' in path
                for archive in re.findall(r'^(\S+\.a)\(',
                                          read(path).data.decode(), re.M)}
    ours = os.path.realpath(ROOT + '/build/static-' + machine) + '/'
    root = os.path.realpath(folder_of(machine))
    found = set()
    for path in archives:
        name = os.path.basename(path)
        if path.startswith(ours):
            continue
        if not path.startswith(root):
            raise OSError('%s is not of %s' % (path, root))
        found.add(owners(machine)[name])
    return found


def licenses(machine: str, packages: set[str]) -> Tree:
    folder = folder_of(machine)
    tree = {'LICENSE': read(ROOT + '/LICENSE')}
    for name in packages:
        tree[name + '.txt'] = read(
            '%s/root/usr/share/doc/%s/copyright' % (folder, name))
        for common in re.findall(r'/usr/share/common-licenses/[\w.-]*\w',
                                 tree[name + '.txt'].data.decode()):
            if os.path.exists(common):
                tree[os.path.basename(common)] = read(common)
    tree['README'] = Entry(
        (NOTICE % (listing(machine, packages), VERSION)).encode())
    return {LICENSES + name: entry for name, entry in tree.items()}


def listing(machine: str, packages: set[str]) -> str:
    return ''.join('  %-20s %s\n' % (name, version_of(machine, name))
                   for name in sorted(packages))


def write_libraries(machine: str, files: list[str], out: str) -> None:
    """For comparing a release with Debian's security tracker."""
    with open('%s/baton-%s-libraries-%s.txt' % (out, VERSION, machine), 'w',
              encoding='utf-8') as file:
        file.write("The programs contain parts of these packages of Debian:\n%s"
                   '\nThe image also has these:\n%s'
                   % (listing(machine, linked_packages(machine, files)),
                      listing(machine, IMAGE_PACKAGES)))


def version_of(machine: str, name: str) -> str:
    package, = glob.glob(
        '%s/packages/%s_*.d[es][bc]' % (folder_of(machine), name))
    if package.endswith('.dsc'):
        text = read(package).data.decode()
        return re.findall(r'^Version: (\S+)', text, re.M)[0]
    return subprocess.check_output(['dpkg-deb', '--field', package, 'Version'],
                                   text=True).strip()


# --- the three forms ----------------------------------------------------------


def whole_tree(machine: str, files: list[str]) -> Tree:
    tree = licenses(machine, linked_packages(machine, files))
    for path in files:
        if path.startswith(SHARE):
            tree['share/' + path[len(SHARE):]] = read(path)
        elif os.path.dirname(path).endswith('/bin'):
            tree['bin/' + os.path.basename(path)] = read(path, 0o755)
    if 'share/baton/web/client.js' not in tree:
        raise OSError("the browser's library is missing: run ./dev web first")
    if 'share/baton/sdk/INSTALL' not in tree:
        raise OSError("the libraries' packages are missing: run ./dev sdk")
    return tree


def small_tree(machine: str, files: list[str]) -> Tree:
    """Without the manual and the simulator."""
    return {path: entry for path, entry in whole_tree(machine, files).items()
            if path.startswith(('bin/', 'share/baton/', LICENSES))
            and not path.startswith(('bin/baton-sim', 'share/baton/scenarios'))}


def with_multicall(machine: str, tree: Tree) -> Tree:
    first, *others = sorted(name for name in MULTICALL if 'bin/' + name in tree)
    link = Entry(b'', 0o755, tarfile.LNKTYPE, first)
    return {**tree, **{'bin/' + name: link for name in others},
            'bin/' + first: read(folder_of(machine) + '/multicall', 0o755)}


def services_tree() -> Tree:
    """The installer, and the packages' units for /usr/local."""
    tree = {'install.sh': read(os.path.join(ROOT, INSTALLER), 0o755)}
    for name, path in UNITS.items():
        tree['lib/systemd/system/' + name] = Entry(read(
            os.path.join(ROOT, path)).data.replace(b'/usr/', b'/usr/local/'))
    return tree


def tarball_name(machine: str) -> str:
    return 'baton-%s-linux-%s.tar.gz' % (VERSION, machine)


def write_tarball(machine: str, files: list[str], out: str) -> None:
    write(os.path.join(out, tarball_name(machine)),
          with_multicall(machine, whole_tree(machine, files)) | services_tree(),
          'baton-%s/' % VERSION)


def package_name(name: str) -> str:
    return 'baton-%s-%s.tgz' % (name, VERSION)


def write_package(out: str, tree: Tree, name: str, **fields: Any) -> None:
    about = as_json({'name': '@baton/' + name, 'version': VERSION, **fields})
    write(os.path.join(out, package_name(name)),
          {**tree, 'LICENSE': read(ROOT + '/LICENSE'), 'package.json': about},
          'package/')


def write_npm(machine: str, files: list[str], out: str) -> None:
    """npm installs only the optional dependency that fits the machine."""
    cpu = NPM_CPU[machine]
    write_package(
        out, small_tree(machine, files), 'cli-linux-' + cpu,
        description='The programs of @baton/cli for Linux on ' + cpu,
        license='SEE LICENSE IN %sREADME' % LICENSES, os=['linux'], cpu=[cpu],
        preferUnplugged=True)


def write_launcher(out: str) -> None:
    write_package(
        out, {'baton.cjs': read(os.path.join(ROOT, LAUNCHER), 0o755)}, 'cli',
        description="Baton's command line and servers: npx @baton/cli dev",
        license='Apache-2.0', bin={'baton': 'baton.cjs'},
        engines={'node': '>=18'},
        optionalDependencies={'@baton/cli-linux-' + cpu: VERSION
                              for cpu in NPM_CPU.values()})


def image_layer(machine: str, files: list[str]) -> Tree:
    """BusyBox gives the manifests and operators a shell."""
    root = folder_of(machine) + '/root'
    tree = {'usr/' + path: entry for path, entry in {
        **with_multicall(machine, small_tree(machine, files)),
        **licenses(machine, linked_packages(machine, files)
                   | IMAGE_PACKAGES)}.items()}
    busybox, = (glob.glob(root + '/bin/busybox')
                + glob.glob(root + '/usr/bin/busybox'))
    tree['bin/busybox'] = read(busybox, 0o755)
    for name in APPLETS:
        tree['bin/' + name] = Entry(b'', 0o777, tarfile.SYMTYPE, 'busybox')
    tree['etc/ssl/certs/ca-certificates.crt'] = Entry(b''.join(
        read(path).data.rstrip() + b'\n' for path in sorted(
            glob.glob(root + '/usr/share/ca-certificates/mozilla/*.crt'))))
    tree['etc/passwd'] = Entry(
        b'root:x:0:0::/:/bin/sh\n'
        b'baton:x:%d:%d::/var/lib/baton:/bin/sh\n' % (USER, USER))
    tree['etc/group'] = Entry(b'root:x:0:\nbaton:x:%d:\n' % USER)
    tree['tmp'] = FOLDER._replace(mode=0o1777)
    tree['var/lib/baton'] = FOLDER._replace(mode=0o700, owner=USER)
    return tree


# The ports are a node's for peers, clients and HTTP, and a relay's for browsers
# and relays.
IMAGE_SETTINGS = {
    'User': '%d:%d' % (USER, USER), 'Env': ['PATH=/usr/bin:/bin'],
    'WorkingDir': '/var/lib/baton',
    'Cmd': ['batond', '--data', '/var/lib/baton'],
    'ExposedPorts': {'%d/tcp' % port: {}
                     for port in (7101, 7201, 7301, 7401, 7501)}}


def write_image(machine: str, files: list[str], out: str) -> None:
    """In the format of `docker save`. Only the layer is compressed, because
    Podman 4.3 loads no compressed archive."""
    layer = tar(image_layer(machine, files))
    created = version.time_text('%Y-%m-%dT%H:%M:%SZ')
    config = as_json({
        'architecture': IMAGE_CPU[machine], 'os': 'linux', 'created': created,
        'config': IMAGE_SETTINGS, 'history': [{'created': created}],
        'rootfs': {'type': 'layers', 'diff_ids': [
            'sha256:' + hashlib.sha256(layer).hexdigest()]}})
    name = hashlib.sha256(config.data).hexdigest() + '.json'
    manifest = as_json([{'Config': name,
                         'RepoTags': [NAMES['image'] + ':' + VERSION],
                         'Layers': ['layer.tar.gz']}])
    with open('%s/baton-%s-image-%s.tar' % (out, VERSION, machine),
              'wb') as file:
        file.write(tar({'layer.tar.gz': Entry(compressed(layer)), name: config,
                        'manifest.json': manifest}))


def file_names(machine: str) -> list[str]:
    """The files of write_all()."""
    return [tarball_name(machine),
            package_name('cli-linux-' + NPM_CPU[machine]),
            'baton-%s-libraries-%s.txt' % (VERSION, machine),
            'baton-%s-image-%s.tar' % (VERSION, machine)]


def write_all(machine: str, files: list[str], out: str) -> None:
    for writer in (write_tarball, write_npm, write_image, write_libraries):
        writer(machine, files, out)
