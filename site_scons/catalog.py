"""The folders and tests, for the build (SConstruct) and for the runner
(tests/run.py). Tests are found by their names."""
import functools
import glob
import os
import re

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
# It is outside the tree, so that all clones share it.
CACHE = os.path.join(os.environ.get('XDG_CACHE_HOME')
                     or os.path.expanduser('~/.cache'), 'baton')

# The folders, and the folders that each may use, in includes (checked by
# tests/tidy.py) and when linking. Each comes after those that it uses. A folder
# is built if it has an SConscript.
COMMON = ['domain', 'proto', 'util']
USES = {
    'util': [],
    'proto': ['util'],
    'domain': ['proto', 'util'],
    'raft': COMMON,
    'session': ['raft', *COMMON],
    'health': COMMON,
    'host': COMMON,
    'store': ['host', 'raft', *COMMON],
    'transport': ['host', *COMMON],
    'node': ['transport', 'host', 'store', 'health', 'session', 'raft',
             *COMMON],
    'client': ['transport', 'host', *COMMON],
    'cli': ['client', 'transport', 'host', 'store', 'health', *COMMON],
    'relay': ['client', 'transport', 'host', *COMMON],
    'sim': ['relay', 'cli', 'client', 'node', 'transport', 'host', 'store',
            'health', 'session', 'raft', *COMMON],
    'tests': ['sim', 'relay', 'cli', 'client', 'node', 'transport', 'host',
              'store', 'health', 'session', 'raft', *COMMON],
}
# These folders use no clock, I/O, thread or global variable (tests/tidy.py).
PURE = ('util', 'proto', 'domain', 'raft', 'session', 'health')

# A unit test that calls one of these functions starts threads, so it also runs
# under ThreadSanitizer.
STARTS_THREADS = re.compile(
    r'\b(pthread_create|detached_start|log_start|baton_open(_for)?'
    r'|transport_open|backplane_open|tls_job_start)\(')
# A node and a store have threads inside. Many tests use them, some for minutes,
# so these tests represent the others under ThreadSanitizer.
THREADED_TESTS = ('node/node_', 'node/reserve_test', 'store/store_test')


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


def starts_threads(path: str) -> bool:
    """True if a test starts threads, itself or through the tests' helpers."""
    return any(STARTS_THREADS.search(_text(file)) for file in _files_of(path))


def tsan():
    """The simulator replaces threads, so its tests are left out."""
    return [name for name in unit() if not name.startswith('sim/') and (
        name.startswith(THREADED_TESTS)
        or starts_threads('tests/unit/%s.c' % name))]


def script_files(name):
    """The cases of a script test: raft_script has those in tests/script/raft/."""
    folder = 'tests/script/' + name[:-len('_script')]
    return [folder + '/' + stem + '.txt' for stem in _stems(folder, '.txt')]


@functools.cache
def _text(path: str) -> str:
    with open(os.path.join(ROOT, path), encoding='utf-8') as file:
        return file.read()


@functools.cache
def _includes(path):
    return re.findall(r'#\s*include\s+"([^"]+)"', _text(path))


def _files_of(path: str) -> set[str]:
    """Returns a test's source, and its helpers' headers and sources."""
    # The sources of a program X.c include X_*.c, such as the verbs of load.c.
    waiting = [path] + glob.glob(path[:-len('.c')] + '_*.c', root_dir=ROOT)
    seen = set()
    while waiting:
        current = waiting.pop()
        seen.add(current)
        waiting += [near for name in _includes(current)
                    if name.startswith('tests/')
                    for near in (name, name[:-2] + '.c')
                    if os.path.exists(os.path.join(ROOT, near))
                    and near not in seen]
    return seen


def needed_by(path):
    """Returns the objects that a test links because of its includes: (folders,
    with those that they use; sources of the tests' own helpers). A test that
    uses tests/lab/ gets its transport. The simulator's store comes first, so
    that the linker doesn't need the real one."""
    files = _files_of(path)
    helpers = {file for file in files if file.endswith('.c')} - {path}
    folders = set()
    for file in files:
        for name in _includes(file):
            folder = name.split('/')[0]
            if folder == 'baton':
                # Generated headers are included as baton/v1/x.pb-c.h.
                folders.update(['proto'] + USES['proto'])
            elif folder in USES and folder != 'tests':
                folders.update([folder] + USES[folder])
    if any(name.startswith('tests/lab/') for name in helpers):
        folders.discard('transport')
    return folders, sorted(helpers)
