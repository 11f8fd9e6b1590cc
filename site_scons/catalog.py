"""The folders and tests, for the build (SConstruct) and for the runner
(tests/run.py). Tests are found by their names."""
import glob
import os
import re

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))

# The folders, and the folders that each may use, in includes (checked by
# tests/tidy.py) and when linking. Each comes after those that it uses. A folder
# is built if it has an SConscript.
USES = {
    'proto': [],
    'raft': ['proto'],
    'session': ['raft', 'proto'],
    'host': ['proto'],
    'store': ['host', 'raft', 'proto'],
    'transport': ['host', 'proto'],
    'node': ['transport', 'host', 'store', 'session', 'raft', 'proto'],
    'client': ['transport', 'host', 'proto'],
    'cli': ['client', 'transport', 'host', 'proto'],
    'relay': ['client', 'transport', 'host', 'proto'],
    'sim': ['relay', 'cli', 'client', 'node', 'transport', 'host', 'store',
            'session', 'raft', 'proto'],
    'tests': ['sim', 'relay', 'cli', 'client', 'node', 'transport', 'host',
              'store', 'session', 'raft', 'proto'],
}

# Folders with threads, or with callbacks from NNG's. Their unit tests also run
# under ThreadSanitizer.
THREADED_FOLDERS = ('transport', 'node', 'client')
THREADED_TESTS = ('store_test', 'backplane_test', 'mesh_test',
                  'redis_test')


def _stems(folder, suffix):
    path = os.path.join(ROOT, folder)
    if not os.path.isdir(path):
        return []
    dot = suffix.index('.')
    return sorted(name[:dot - len(suffix)] for name in os.listdir(path)
                  if name.endswith(suffix))


def unit():
    """Returns names with their folder, which is that of the tested source."""
    return sorted(path[:-len('.c')] for path in glob.glob(
        '**/*_test.c', root_dir=os.path.join(ROOT, 'tests/unit'),
        recursive=True))


def script():
    return _stems('tests/script', '_script.c')


def fuzz():
    return _stems('tests/fuzz', '_fuzz.c')


def bench():
    return _stems('tests/bench', '_bench.c') + ['load']


def fault():
    """Programs that tests/fault/faults.py starts."""
    return ['contender']


def cluster():
    return _stems('tests/cluster', '_test.py')


def examples():
    return _stems('client/examples', '.c')


def tsan():
    def threaded(name):
        source = name[:-len('_test')] + '.c'
        return (name in THREADED_TESTS
                or name.startswith(('transport_', 'node_'))
                or any(os.path.exists(os.path.join(ROOT, folder, source))
                       for folder in THREADED_FOLDERS))
    return [name for name in unit() if threaded(os.path.basename(name))]


def script_files(name):
    """The cases of a script test: raft_script has those in tests/script/raft/."""
    folder = 'tests/script/' + name[:-len('_script')]
    return [folder + '/' + stem + '.txt' for stem in _stems(folder, '.txt')]


def _includes(path):
    with open(os.path.join(ROOT, path), encoding='utf-8') as file:
        return re.findall(r'#\s*include\s+"([^"]+)"', file.read())


def needed_by(path):
    """Returns the objects that a test links because of its includes: (folders,
    with those that they use; sources of the tests' own helpers). A test that
    uses tests/lab/ gets its transport. The simulator's store comes first, so
    that the linker doesn't need the real one."""
    folders, helpers = set(), set()
    # The sources of a program X.c include X_*.c, such as the verbs of load.c.
    waiting = [path] + glob.glob(path[:-len('.c')] + '_*.c', root_dir=ROOT)
    seen = set()
    while waiting:
        current = waiting.pop()
        seen.add(current)
        if current.endswith('.c') and current != path:
            helpers.add(current)
        for name in _includes(current):
            folder = name.split('/')[0]
            if folder == 'tests':
                waiting += [near for near in (name, name[:-2] + '.c')
                            if os.path.exists(os.path.join(ROOT, near))
                            and near not in seen]
            elif folder == 'baton':
                # Generated headers are included as baton/v1/x.pb-c.h.
                folders.add('proto')
            elif folder in USES:
                folders.update([folder] + USES[folder])
    if any(name.startswith('tests/lab/') for name in helpers):
        folders.discard('transport')
    return folders, sorted(helpers)
