"""Disks for real processes that hang, fail or lose power on demand."""
import fcntl
import os
import struct
import subprocess

import wire
from lab import equal

RECORD = struct.Struct('4Q')  # struct undo in the shim
WRITE, SYNCED, DURABLE = 1, 2, 3
SECTOR = 512


def preload(lab, name):
    """Compiles tests/fault/NAME.c to a library for LD_PRELOAD."""
    library = os.path.join(lab.folder, name + '.so')
    if not os.path.exists(library):
        made = subprocess.run(
            ['cc', '-shared', '-fPIC', '-D_GNU_SOURCE', '-I', wire.ROOT,
             os.path.join(wire.ROOT, 'tests', 'fault', name + '.c'), '-o',
             library], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
            text=True, check=False)
        equal('cc: ' + made.stdout, made.returncode, 0)
    return library


class Disk:
    """The simulated disk of every process that starts with `env`."""

    def __init__(self, lab, name='fault', power=False):
        self.path = os.path.join(lab.folder, name)
        self.undo = self.path + '.undo'
        library = preload(lab, 'disk_preload')
        self.env = {'DISK_FAULT': self.path, 'LD_PRELOAD': library,
                    'ASAN_OPTIONS': os.environ.get('ASAN_OPTIONS', '')
                    + ':verify_asan_link_order=0'}
        if power:
            self.env['DISK_UNDO'] = self.undo
        with open(self.path, 'w', encoding='utf-8'):
            pass
        self.file = None

    def set(self, word):
        with open(self.path, 'w', encoding='utf-8') as file:
            file.write(word)

    def stall(self, name=''):
        """With `name`, only that file stalls."""
        self.file = open(self.path, 'w', encoding='utf-8')
        fcntl.flock(self.file, fcntl.LOCK_EX)
        self.file.write(('stall ' + name).strip())
        self.file.flush()

    def release(self):
        self.file.truncate(0)
        self.file.close()  # releases the lock

    def lose_power(self, folder, dice):
        """Simulates a power cut after kill -9: randomly drops sectors that
        no sync had made durable. Returns how many."""
        files = {os.stat(path).st_ino: path for path in (
            os.path.join(folder, name) for name in os.listdir(folder))
            if os.path.isfile(path)}
        keeps = dice.choice((0.0, 0.5, 0.9))
        settled, lost = set(), 0
        for inode, at, old, durable in reversed(self.writes()):
            if inode not in files:
                continue
            with open(files[inode], 'r+b') as file:
                for begin in range(at - at % SECTOR, at + len(old), SECTOR):
                    if (inode, begin) in settled:
                        continue
                    if durable or dice.random() < keeps:
                        settled.add((inode, begin))
                        continue
                    first = max(begin, at)
                    file.seek(first)
                    file.write(old[first - at:begin + SECTOR - at])
                    lost += 1
        return lost

    def writes(self):
        """Returns [(inode, offset, old bytes, durable)] in the order of the
        writes."""
        if not os.path.exists(self.undo):
            return []
        with open(self.undo, 'rb') as file:
            data = file.read()
        writes, place = [], 0
        while place + RECORD.size <= len(data):
            kind, inode, at, n = RECORD.unpack_from(data, place)
            begin = place
            place += RECORD.size
            if kind == WRITE:
                writes.append([inode, at, data[place:place + n], False, begin])
                place += n
                continue
            for one in writes:
                if one[0] == inode and (
                        kind == SYNCED and one[4] < at
                        or kind == DURABLE and one[4] == at):
                    one[3] = True
        return [one[:4] for one in writes]
