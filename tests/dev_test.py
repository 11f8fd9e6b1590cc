"""Tests ./dev up and ./dev down with existing programs (BATON_BIN), and
separate data and ports."""
import os
import pty
import signal
import socket
import subprocess
import sys
import tempfile
import urllib.request

from cases import must, run_with
from dev_script import PARTS, PATIENCE, ROOT, Dev, wait_for


def alive(pid):
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    # The orphaned child of a dead shell stays a zombie until init reaps it.
    with open('/proc/%d/stat' % pid, encoding='ascii') as file:
        return file.read().rpartition(')')[2].split()[0] != 'Z'


def up_and_down(dev):
    said = dev.expect(0, 'up', '--detach')
    pids = dev.pids()
    try:
        must(len(pids) == len(PARTS) and all(alive(pid) for pid in pids),
             'pid files of living parts: %r' % pids)
        must('127.0.0.1:%d' % (7201 + dev.offset) in said, said)
        page = 'http://127.0.0.1:%d/demo/' % (7401 + dev.offset)
        must(page in said, said)
        with urllib.request.urlopen(page, timeout=PATIENCE) as answer:
            must(b'demo.js' in answer.read(), 'the demo is served')
        again = dev.expect(1, 'up')
        must(str(pids[-1]) in again and './dev down' in again, again)
        before = dev.commit()
    finally:
        said = dev.expect(0, 'down')
    must(not any(alive(pid) for pid in pids[:-1]), 'all parts have ended')
    wait_for('the end of baton dev', lambda: not alive(pids[-1]))
    must(not dev.pids() and 'stopped n1 n2 n3' in said, said)
    for part in PARTS:
        must(os.path.exists('%s/%s/log' % (dev.data, part)), 'the log stays')
    dev.expect(0, 'up', '--detach')
    try:
        after = dev.commit()
    finally:
        dev.expect(0, 'down')
    must(after > before, 'commit %d, it was %d before' % (after, before))


def foreign_pid_file(dev):
    """A process that got a recorded pid later isn't killed."""
    other = subprocess.Popen(['sleep', '600'])
    try:
        os.makedirs(dev.data + '/n1', exist_ok=True)
        for name in ('/pid', '/n1/pid'):
            with open(dev.data + name, 'w', encoding='ascii') as file:
                file.write('%d\n' % other.pid)
        said = dev.expect(0, 'down')
        must('no node is running' in said, said)
        must(other.poll() is None, 'the other program lives')
        must(not dev.pids(), 'the pid file is gone')
    finally:
        other.kill()
        other.wait()


def port_in_use(dev):
    with socket.socket() as taken:
        port = 7302 + dev.offset
        taken.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        taken.bind(('127.0.0.1', port))
        taken.listen()
        said = dev.expect(1, 'up', '--detach')
        must('port %d' % port in said and 'DEV_PORT_OFFSET' in said, said)
        must(not dev.pids(), 'none was started')


def read_until(fd, seen, end):
    """Reads the terminal until `end(seen)` is true or the output ends."""
    while not end(seen):
        try:
            more = os.read(fd, 65536)
        except OSError:
            break
        if not more:
            break
        seen += more
    return seen


def too_late(_number, _frame):
    raise AssertionError('the terminal did not show what it should')


def control_c(dev):
    """Ctrl-C in the terminal with the live table stops all processes."""
    pid, fd = pty.fork()
    if pid == 0:
        os.execve(os.path.join(ROOT, 'dev'), ['dev', 'up'], dev.env)
    signal.signal(signal.SIGALRM, too_late)
    signal.alarm(int(PATIENCE))
    # The greeting and the table may arrive together, and an unchanged table
    # isn't printed again.
    seen = read_until(fd, b'', lambda text: b'Ctrl-C ends this view' in text)
    must(b'Paste this' in seen, seen)
    pids = dev.pids()
    must(len(pids) == len(PARTS), 'all parts: %r' % seen)
    os.write(fd, b'\x03')
    last = read_until(fd, b'', lambda text: False)
    code = os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])
    signal.alarm(0)
    must(code == 0 and b'stopped n1 n2 n3' in last,
         'exit code %d, %r' % (code, last))
    must(not any(alive(part) for part in pids[:-1]), 'all parts have ended')
    wait_for('the end of baton dev', lambda: not alive(pids[-1]))


def shell_alone(dev):
    """A signal to ./dev alone stops all processes, too."""
    with open(os.devnull, 'wb') as nowhere:
        shell = subprocess.Popen([os.path.join(ROOT, 'dev'), 'up'],
                                 env=dev.env, stdin=subprocess.DEVNULL,
                                 stdout=nowhere, stderr=nowhere,
                                 start_new_session=True)
        wait_for('all pid files', lambda: len(dev.pids()) == len(PARTS))
        pids = dev.pids()
        shell.terminate()
        shell.wait(timeout=PATIENCE)
    wait_for('the end of all',
             lambda: not any(alive(pid) for pid in pids))


def wipe(dev):
    dev.expect(0, 'down', '--wipe')
    must(not os.path.exists(dev.data), 'the data is gone')
    dev.expect(1, 'down', '--everything')


def main():
    with tempfile.TemporaryDirectory(prefix='baton-dev-') as folder:
        dev = Dev(folder)
        code = run_with(dev, up_and_down, foreign_pid_file, port_in_use,
                        control_c, shell_alone, wipe)
        dev.run('down')
    return code


if __name__ == '__main__':
    sys.exit(main())
