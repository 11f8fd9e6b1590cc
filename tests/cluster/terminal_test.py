"""`baton elect` and `baton session open` behave like other commands in
terminals and scripts."""
import fcntl
import os
import signal
import struct
import termios

from lab import BIN, equal, run, until
from terminal import CTRL_BACKSLASH, CTRL_C, CTRL_Z, PROMPT, Terminal


def lines_of(path):
    if not os.path.exists(path):
        return []
    with open(path, encoding='utf-8') as file:
        return file.read().splitlines()


def alive(pid):
    try:
        with open('/proc/%d/stat' % pid, encoding='utf-8') as file:
            return file.read().rsplit(')', 1)[1].split()[0] != 'Z'
    except FileNotFoundError:
        return False


# Both report their start. They use exec because a shell ignores Ctrl-C and
# Ctrl-Z while it starts a program, with or without baton.
CAT = "sh -c 'echo runs; exec cat'"
SLEEP = "sh -c 'echo runs; exec sleep 1000'"


def reads_and_stops(lab):
    terminal = Terminal(lab, lab.cluster(size=1))
    terminal.run('baton elect jobs/a -- ' + CAT)
    terminal.wait('runs\r\n')
    terminal.type('one\n')
    terminal.wait('one\r\none\r\n')
    terminal.type(CTRL_Z)
    terminal.wait('stopped while it leads')
    terminal.wait('Stopped')
    terminal.resume('exec cat')
    terminal.type('two\n')
    terminal.wait('two\r\ntwo\r\n')
    terminal.type(CTRL_C)
    equal('Ctrl-C', terminal.answer('echo $?'), '130')


def runs_in_the_background(lab):
    terminal = Terminal(lab, lab.cluster(size=1))
    terminal.run('baton elect jobs/a -- ' + SLEEP)
    terminal.wait('runs\r\n')
    terminal.type(CTRL_Z)
    terminal.wait('Stopped')
    terminal.run('bg')
    equal('jobs', terminal.answer('jobs').split()[1], 'Running')
    terminal.resume('sleep 1000')
    terminal.type(CTRL_BACKSLASH)
    equal('Ctrl-\\', terminal.answer('echo $?'), '131')


def stopped_and_resumed(lab, cluster):
    """Returns a terminal in which elect waits, after Ctrl-Z and fg."""
    lab.background(cluster, 'elect', 'jobs/a', '--', 'sleep', '1000')
    until('the first leads', lambda: any(
        one['group_leader'] for one in lab.sessions(cluster, 'jobs')))
    terminal = Terminal(lab, cluster)
    terminal.run('baton elect jobs/a -- ' + CAT)
    until('both campaign', lambda: len(lab.sessions(cluster, 'jobs')) == 2)
    terminal.type(CTRL_Z)
    terminal.wait('Stopped')
    terminal.resume('exec cat')
    return terminal


def stops_while_it_waits(lab):
    """Without a running command, Ctrl-Z stops elect at once."""
    cluster = lab.cluster(size=1)
    terminal = stopped_and_resumed(lab, cluster)
    terminal.type(CTRL_C)
    equal('Ctrl-C', terminal.answer('echo $?'), '130')
    until('its session is closed',
          lambda: len(lab.sessions(cluster, 'jobs')) == 1)


def ends_by_kill_after_a_stop(lab):
    """An earlier Ctrl-Z doesn't change how a waiting elect ends."""
    terminal = stopped_and_resumed(lab, lab.cluster(size=1))
    os.kill(os.tcgetpgrp(terminal.master), signal.SIGTERM)
    equal('exit code', terminal.answer('echo $?'), '143')


def ctrl_c_ends_a_loop(lab):
    """A shell continues its loop unless it sees that a signal ended the
    job."""
    terminal = Terminal(lab, lab.cluster(size=1))
    terminal.run('for i in 1 2; do baton elect jobs/a -- %s; done; echo over'
                 % SLEEP)
    terminal.wait('runs\r\n')
    terminal.type(CTRL_C)
    assert 'runs\r\n' not in terminal.wait(PROMPT), 'the loop continued'


def gets_the_window_size(lab):
    terminal = Terminal(lab, lab.cluster(size=1))
    terminal.run("baton elect jobs/a -- sh -c 'trap \"stty size; exit 3\" "
                 "WINCH; echo runs; while :; do sleep 0.02; done'")
    terminal.wait('runs\r\n')
    fcntl.ioctl(terminal.master, termios.TIOCSWINSZ,
                struct.pack('HHHH', 33, 99, 0, 0))
    terminal.wait('33 99\r\n')
    equal('exit code', terminal.answer('echo $?'), '3')


def pipes(lab):
    """The other commands of a pipeline can use the terminal, too."""
    terminal = Terminal(lab, lab.cluster(size=1))
    equal('through a pipe', terminal.answer(
        'echo words | baton elect jobs/a -- cat | tr a-z A-Z'), 'WORDS')
    terminal.run("baton elect jobs/a -- echo first | "
                 "sh -c 'cat; read line </dev/tty; echo read $line'")
    terminal.wait('first\r\n')
    terminal.type('second\n')
    terminal.wait('read second\r\n')


def a_shell_inside(lab):
    """The command has job control itself."""
    terminal = Terminal(lab, lab.cluster(size=1))
    terminal.run('baton elect jobs/a -- bash --norc -i')
    equal('inside', terminal.answer('echo in-$BATON_SCOPE'), 'in-jobs/a')
    terminal.run(CAT)
    terminal.wait('runs\r\n')
    terminal.type(CTRL_Z)
    terminal.wait('Stopped')
    terminal.resume('exec cat')
    terminal.type('one\n')
    terminal.wait('one\r\none\r\n')
    terminal.type(CTRL_C)
    terminal.run('exit 5')
    terminal.wait('exit\r\n')
    equal('exit code', terminal.answer('echo $?'), '5')


def without_a_shell(lab):
    """In a container's terminal, no shell could resume the job, so Ctrl-Z
    doesn't stop it."""
    terminal = Terminal(lab, lab.cluster(size=1), (
        'baton', 'elect', 'jobs/a', '--', 'sh', '-c', 'echo runs; exec cat'))
    terminal.wait('runs\r\n')
    terminal.type(CTRL_Z)
    terminal.type('one\n')
    terminal.wait('one\r\none\r\n')
    terminal.type(CTRL_C)
    equal('exit code', terminal.process.ended(), -signal.SIGINT)


# COMMAND starts two processes, one in its process group and one in another
# session, and both record their pids. It then starts no more programs, because
# Ctrl-Z can't stop a shell that is just starting one.
KIN = ('sh -c \'sleep 1000 & echo $! >>kin; setsid -f sh -c "echo \\$\\$ '
       '>>kin; exec sleep 1000"; trap "echo asked >>out; exit 9" %s; '
       'while [ $(wc -l <kin) -lt 2 ]; do sleep 0.02; done; echo runs; '
       'wait\'')


def kin(lab):
    found = [int(line) for line in lines_of(os.path.join(lab.folder, 'kin'))]
    equal('started', len(found), 2)
    return found


def ends_with_its_right(lab):
    """When the right to lead ends, all processes of COMMAND end, though
    they share the shell's process group."""
    cluster = lab.cluster(size=1)
    terminal = Terminal(lab, cluster)
    terminal.run('baton elect jobs/a -- ' + KIN % 'TERM')
    terminal.wait('runs\r\n')
    started = kin(lab)
    successor = lab.session(cluster, 'jobs/a', 'other', 'tab')
    lab.baton(cluster, 'handoff', 'jobs/a', '--to', successor.id)
    equal('exit code', terminal.answer('echo $?'), '9')
    equal('it was asked', lines_of(os.path.join(lab.folder, 'out')), ['asked'])
    equal('left behind', [one for one in started if alive(one)], [])


def ends_while_stopped(lab):
    """The lease of a stopped job expires and another session leads, so all
    its processes must end."""
    cluster = lab.cluster(size=1)
    terminal = Terminal(lab, cluster)
    terminal.run('baton elect jobs/a --ttl 1s -- ' + KIN % 'TERM')
    terminal.wait('runs\r\n')
    started = kin(lab)
    out = os.path.join(lab.folder, 'other')
    lab.background(cluster, 'elect', 'jobs/a', '--', 'sh', '-c',
                   'echo leads >%s; sleep 1000' % out)
    until('both campaign', lambda: len(lab.sessions(cluster, 'jobs')) == 2)
    terminal.type(CTRL_Z)
    until('another leads', lambda: lines_of(out))
    equal('left behind', [one for one in started if alive(one)], [])
    equal('it was asked', lines_of(os.path.join(lab.folder, 'out')), ['asked'])
    terminal.run('fg')


def terminal_closes(lab):
    """COMMAND gets the signal, and the baton is free at once, without
    waiting for the lease to end."""
    cluster = lab.cluster(size=1)
    terminal = Terminal(lab, cluster)
    terminal.run('baton elect jobs/a --ttl 10m -- ' + KIN % 'HUP')
    terminal.wait('runs\r\n')
    started = kin(lab)
    second = Terminal(lab, cluster)
    second.run('baton session open --group jobs/b --device d --tab t '
               '--ttl 10m &')
    second.wait('opened')
    terminal.close()
    second.close()
    until('all sessions are closed', lambda: not lab.sessions(cluster, 'jobs'))
    # The kernel signals it once, and the shell may do so again.
    equal('it was asked', set(lines_of(os.path.join(lab.folder, 'out'))),
          {'asked'})
    until('all has ended', lambda: not [one for one in started if alive(one)])


OPEN = 'baton session open --group jobs/b --device d --ttl 10m --tab '


def script(lab, cluster, text):
    """Runs a shell without a terminal, in the test's session."""
    env = {'BATON_ENDPOINTS': cluster.endpoints(),
           'PATH': BIN + ':' + os.environ['PATH']}
    return lab.spawn('sh', ['sh', '-c', text],
                     os.path.join(lab.folder, 'sh%d.log' % len(lab.processes)),
                     env)


def ends_with_its_script(lab):
    """A session ends with its script in any case, except with nohup or
    setsid."""
    cluster = lab.cluster(size=1)

    def tabs():
        return {one['tab'] for one in lab.sessions(cluster, 'jobs')}
    killed = script(lab, cluster, OPEN + 'killed & sleep 1000')
    ends = script(lab, cluster, OPEN + 'ends & sleep 1000 & wait $!')
    # These survive the test unless it kills them.
    stays = script(lab, cluster, 'nohup %snohup & echo $! >>stay; '
                   'setsid %ssetsid & echo $! >>stay; sleep 1000'
                   .replace('stay', os.path.join(lab.folder, 'stay'))
                   % (OPEN, OPEN))
    lab.undo.append(lambda: [os.kill(int(one), signal.SIGKILL) for one in
                             lines_of(os.path.join(lab.folder, 'stay'))])
    until('all are open',
          lambda: tabs() == {'killed', 'ends', 'nohup', 'setsid'})
    killed.kill()
    until('one is closed', lambda: 'killed' not in tabs())
    ends.signal(signal.SIGTERM)
    until('the other is closed', lambda: 'ends' not in tabs())
    stays.kill()
    left = script(lab, cluster, OPEN + 'late &')
    equal('exit code', left.ended(), 0)
    until('it says why it ends', lambda: 'the program that started' in
          left.said())
    equal('survivors', tabs(), {'nohup', 'setsid'})


if __name__ == '__main__':
    run([reads_and_stops, runs_in_the_background, stops_while_it_waits,
         ends_by_kill_after_a_stop, ctrl_c_ends_a_loop, gets_the_window_size,
         pipes, a_shell_inside, without_a_shell, ends_with_its_right,
         ends_while_stopped, terminal_closes, ends_with_its_script])
