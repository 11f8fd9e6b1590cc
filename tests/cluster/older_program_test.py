"""Programs compiled with baton.h of version 0.1.0 run with today's
libbaton.so.1, and so does one that uses what was added since, or that
forks."""
import os
import subprocess

import wire
from authority import Authority
from lab import PATIENCE, equal, run

SOURCES = os.path.join(wire.ROOT, 'tests/cluster/data')
LIBRARY = os.path.join(wire.ROOT, 'build/stage/usr/lib')


def succeeds(lab, name, *arguments):
    program = os.path.join(lab.folder, name)
    source = os.path.join(SOURCES, name + '.c')
    subprocess.run(
        ['gcc', '-std=gnu11', '-Wall', '-Wextra', '-Werror',
         '-I', wire.ROOT, '-o', program, source, '-L', LIBRARY, '-lbaton',
         '-Wl,-rpath,' + LIBRARY], check=True)
    process = lab.spawn(name, [program, *(arguments or [
        lab.cluster().endpoints()])], program + '.log')
    equal('exit code', process.ended(4 * PATIENCE), 0)


def older_program(lab):
    succeeds(lab, 'older_program')


def program_with_shared_data(lab):
    succeeds(lab, 'shared_program')


def program_that_forks(lab):
    succeeds(lab, 'forking_program')


def program_that_forks_with_tls(lab):
    authority = Authority(lab.folder, 'ours')
    certificate = authority.issue('all')
    cluster = lab.cluster(size=1, tls_ca=authority.certificate,
                          tls_cert_key=certificate)
    succeeds(lab, 'forking_program',
             cluster.endpoints().replace('127.0.0.1', 'localhost'),
             authority.certificate, certificate)


run([older_program, program_with_shared_data, program_that_forks,
     program_that_forks_with_tls])
