"""Runs a test's command with a time limit, and ends all of its processes."""
import os
import shutil
import signal
import subprocess
import tempfile
import threading

ROOT = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))

SANITIZERS = {
    'ASAN_OPTIONS': 'detect_stack_use_after_return=1:strict_string_checks=1',
    'UBSAN_OPTIONS': 'print_stacktrace=1',
    'TSAN_OPTIONS': 'second_deadlock_stack=1',
}
# Findings in Debian's libraries. Each line of these files has the reason.
SUPPRESSIONS = {'LSAN_OPTIONS': 'tests/lsan.supp',
                'TSAN_OPTIONS': 'tests/tsan.supp'}


def environment(folder: str) -> dict[str, str]:
    env = {key: value for key, value in os.environ.items()
           if not key.startswith(('BATON_', 'CMOCKA_'))}
    env.update(SANITIZERS)
    for key, path in SUPPRESSIONS.items():
        if os.path.exists(os.path.join(ROOT, path)):
            env[key] = (env.get(key, '') + ':suppressions=' + ROOT + '/'
                        + path).lstrip(':')
    env['TMPDIR'] = folder
    env['PYTHONDONTWRITEBYTECODE'] = '1'
    return env


# Process groups of the running commands. Ctrl-C doesn't reach them, so we kill
# them.
RUNNING: set[int] = set()


def kill_group(pid: int) -> None:
    try:
        os.killpg(pid, signal.SIGKILL)
    except ProcessLookupError:
        pass


def kill_strays(folder: str) -> None:
    """Ends processes that a test started in other sessions. They inherit
    its unique TMPDIR."""
    mark = ('TMPDIR=' + folder).encode()
    for name in os.listdir('/proc'):
        if not name.isdigit():
            continue
        try:
            with open('/proc/%s/environ' % name, 'rb') as file:
                if mark in file.read().split(b'\0'):
                    os.kill(int(name), signal.SIGKILL)
        except OSError:
            # The process has ended or belongs to another user.
            pass


def pass_priority_on(pid: int) -> None:
    """With autogroup, Linux applies priorities only within a session. So
    the test's session gets ours."""
    ours = os.getpriority(os.PRIO_PROCESS, 0)
    if ours != 0:
        try:
            with open('/proc/%d/autogroup' % pid, 'w') as file:
                file.write(str(ours))
        except OSError:
            pass  # no autogroup, or the process has ended


# In the thread of the lowest priority, `others_ended` is an event.
THREAD = threading.local()


def output_of(process: subprocess.Popen, seconds: float) -> bytes:
    """A test of the lowest priority may get no core while the others run. So
    its time limit counts from their end."""
    others_ended = getattr(THREAD, 'others_ended', None)
    while others_ended and not others_ended.is_set():
        try:
            return process.communicate(timeout=1)[0]
        except subprocess.TimeoutExpired:
            pass
    return process.communicate(timeout=seconds)[0]


def command(arguments: list[str], seconds: float,
            extra_env: dict[str, str] | None = None) -> tuple[int | None, str]:
    """Runs a command in a new session with a private TMPDIR. Returns (exit
    code, output); the code is None after a timeout."""
    folder = tempfile.mkdtemp(prefix='baton-test-')
    env = environment(folder)
    env['BATON_CONTEXT'] = 'none'  # not the cluster that the user has chosen
    env.update(extra_env or {})
    process = subprocess.Popen(
        arguments, cwd=ROOT, env=env, stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
        start_new_session=True)
    RUNNING.add(process.pid)
    pass_priority_on(process.pid)
    try:
        output = output_of(process, seconds)
        code = process.returncode
    except subprocess.TimeoutExpired:
        kill_group(process.pid)
        output, _ = process.communicate()
        code = None
    finally:
        # Ends all processes that the test left running.
        kill_group(process.pid)
        RUNNING.discard(process.pid)
        kill_strays(folder)
        shutil.rmtree(folder, ignore_errors=True)
    return code, output.decode('utf-8', 'replace')
