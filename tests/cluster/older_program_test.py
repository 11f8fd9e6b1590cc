"""Programs compiled with baton.h of version 0.1.0 run with today's
libbaton.so.1, and so does one that uses what was added since."""
import os
import subprocess

import wire
from lab import PATIENCE, equal, run

SOURCES = os.path.join(wire.ROOT, 'tests/cluster/data')
LIBRARY = os.path.join(wire.ROOT, 'build/stage/usr/lib')


def succeeds(lab, name):
    program = os.path.join(lab.folder, name)
    source = os.path.join(SOURCES, name + '.c')
    subprocess.run(
        ['gcc', '-std=gnu11', '-Wall', '-Wextra', '-Werror',
         '-I', wire.ROOT, '-o', program, source, '-L', LIBRARY, '-lbaton',
         '-Wl,-rpath,' + LIBRARY], check=True)
    cluster = lab.cluster()
    process = lab.spawn(name, [program, cluster.endpoints()], program + '.log')
    equal('exit code', process.ended(4 * PATIENCE), 0)


def older_program(lab):
    succeeds(lab, 'older_program')


def program_with_shared_data(lab):
    succeeds(lab, 'shared_program')


run([older_program, program_with_shared_data])
