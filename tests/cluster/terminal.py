"""A pseudo-terminal with a shell, for tests of interactive commands."""
import fcntl
import os
import pty
import select
import subprocess
import termios

from lab import BIN, Process, clean_environment, until

PROMPT = 'ready> '
CTRL_C, CTRL_Z, CTRL_BACKSLASH = '\x03', '\x1a', '\x1c'
SHELL = ('bash', '--norc', '--noprofile', '-i')


class Terminal:
    """A terminal with a shell."""

    def __init__(self, lab, cluster, command=SHELL):
        self.master, line = pty.openpty()
        log = os.path.join(lab.folder, 'tty%d.log' % len(lab.processes))

        def log_in():
            os.setsid()
            fcntl.ioctl(0, termios.TIOCSCTTY, 0)
        env = clean_environment({
            'BATON_ENDPOINTS': cluster.endpoints(), 'PS1': PROMPT,
            'TERM': 'dumb', 'PATH': BIN + ':' + os.environ['PATH']})
        self.process = Process('terminal', log, subprocess.Popen(
            command, stdin=line, stdout=line, stderr=line, env=env,
            cwd=lab.folder, preexec_fn=log_in))
        self.process.told_to_end = True
        lab.processes.append(self.process)
        lab.undo.append(self.close)
        os.close(line)
        self.log = open(log, 'ab', buffering=0)
        self.said = ''

    def close(self):
        if self.master >= 0:
            os.close(self.master)
            self.log.close()
            self.master = -1

    def type(self, text):
        os.write(self.master, text.encode())

    def read(self):
        ready, _, _ = select.select([self.master], [], [], 0.01)
        if ready:
            said = os.read(self.master, 1 << 16)
            self.log.write(said)
            self.said += said.decode('utf-8', 'replace')

    def wait(self, text):
        """Reads up to `text` and returns everything before it."""
        def there():
            self.read()
            return text in self.said
        try:
            until('the terminal says %r' % text, there)
        except AssertionError as error:
            raise AssertionError('%s; it said %r' % (
                error, self.said)) from error
        before, self.said = self.said.split(text, 1)
        return before

    def run(self, line):
        """Types a line at the next prompt."""
        self.wait(PROMPT)
        self.type(line + '\n')

    def resume(self, job):
        """Types fg. The shell prints the job before it gives it the
        terminal."""
        self.wait(PROMPT)
        shell = os.tcgetpgrp(self.master)
        self.type('fg\n')
        self.wait(job)
        until('the job has the terminal',
              lambda: os.tcgetpgrp(self.master) != shell)

    def answer(self, line):
        """Returns the output of the line."""
        self.run(line)
        self.wait(line + '\r\n')
        return self.wait('\r\n')
