"""Runs a test's command with a time limit, and ends all of its processes."""
import contextlib
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import typing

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
STOPPED = threading.Event()


def kill_group(pid: int) -> None:
    try:
        os.killpg(pid, signal.SIGKILL)
    except ProcessLookupError:
        pass


def stop_all() -> None:
    """Kills the running commands, and those that threads are about to start."""
    STOPPED.set()
    for pid in list(RUNNING):
        kill_group(pid)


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


class Ended(typing.NamedTuple):
    """`code` is None after a timeout, and negative after a signal."""
    code: int | None
    output: str
    cpu_seconds: float = 0

    @property
    def how(self) -> str:
        if self.code is None:
            return 'exceeded its time limit'
        if self.code < 0:
            return 'killed by %s' % signal.Signals(-self.code).name
        return 'exit code %d' % self.code


def wait_for(process: subprocess.Popen, seconds: float,
             others_ended: threading.Event | None) -> tuple[int | None, float]:
    """Returns the exit code, and the CPU time including reaped children."""
    ended, late = threading.Event(), threading.Event()

    def enforce_limit() -> None:
        while others_ended and not others_ended.is_set():
            if ended.wait(1):
                return
        if not ended.wait(seconds):
            late.set()
            kill_group(process.pid)
    threading.Thread(target=enforce_limit, daemon=True).start()
    _, status, usage = os.wait4(process.pid, 0)
    ended.set()
    process.returncode = os.waitstatus_to_exitcode(status)
    return (None if late.is_set() else process.returncode,
            usage.ru_utime + usage.ru_stime)


def command(arguments: list[str], seconds: float,
            extra_env: dict[str, str] | None = None,
            others_ended: threading.Event | None = None) -> Ended:
    """Runs a command in a new session with a private TMPDIR. A command of low
    priority may get no core while others run, so its time limit can count from
    `others_ended`."""
    folder = tempfile.mkdtemp(prefix='baton-test-')
    env = environment(folder)
    env['BATON_CONTEXT'] = 'none'  # not the cluster that the user has chosen
    env.update(extra_env or {})
    with contextlib.ExitStack() as cleanup:
        cleanup.callback(shutil.rmtree, folder, ignore_errors=True)
        process = subprocess.Popen(
            arguments, cwd=ROOT, env=env, stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            start_new_session=True)
        RUNNING.add(process.pid)
        if STOPPED.is_set():
            kill_group(process.pid)
        pass_priority_on(process.pid)
        lines: list[bytes] = []
        reader = threading.Thread(target=lines.extend, args=[process.stdout],
                                  daemon=True)
        reader.start()
        # These end all processes that the test left running.
        cleanup.callback(kill_strays, folder)
        cleanup.callback(RUNNING.discard, process.pid)
        cleanup.callback(kill_group, process.pid)
        code, cpu_seconds = wait_for(process, seconds, others_ended)
    # A process that escaped could keep the pipe open forever.
    reader.join(60)
    return Ended(code, b''.join(lines).decode('utf-8', 'replace'), cpu_seconds)
