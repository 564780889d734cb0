# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""A client of a volume that runs out of room.

load.py URI MODEL STEP...

The file MODEL has what the volume must hold.  A write may fail with ENOSPC;
each of its sectors must then be as before, or as written.  The steps:

fill      write from the beginning until that fails, as it must
rewrite   write over all data, and trim some: that must not fail
mixed=N   so many requests of all kinds and sizes; some must fail
trim=N    trim all but the first N MiB
write=N   write the first N MiB: that must not fail; zero=N likewise
check     read all

A flush follows each.
"""

import errno
import mmap
import os
import random
import sys

import nbd

SECTOR, BLOCK, MIB = 512, 4096, 1 << 20


def change(offset, length, data=None, flags=0):
    """False if there is no room.  Without data it zeroes."""
    new = data or bytes(length)
    try:
        if data:
            h.pwrite(data, offset, flags)
        else:
            h.zero(length, offset, flags)
    except nbd.Error as e:
        if e.errnum != errno.ENOSPC:
            raise
        found = h.pread(length, offset)
        for at in range(0, length, SECTOR):
            old = model[offset + at:offset + at + SECTOR]
            assert found[at:at + SECTOR] in (old, new[at:at + SECTOR]), offset + at
        model[offset:offset + length] = found
        return False
    model[offset:offset + length] = new
    return True


def fill():
    step = MIB - 3 * SECTOR
    for offset in range(0, len(model) - step, step):
        if not change(offset, step, random.randbytes(step)):
            return
    sys.exit("all has room")


def write(mib):
    for offset in range(0, mib * MIB, MIB):
        assert change(offset, MIB, random.randbytes(MIB))


def zero(mib):
    assert change(0, mib * MIB)


def trim(mib):
    h.trim(len(model) - mib * MIB, mib * MIB)
    model[mib * MIB:] = bytes(len(model) - mib * MIB)


def rewrite():
    for offset in range(0, len(model), 16 * BLOCK):
        if all(any(model[at:at + SECTOR]) for at in range(offset, offset + 16 * BLOCK, BLOCK)):
            assert change(offset, 16 * BLOCK, random.randbytes(16 * BLOCK)), offset
    h.trim(MIB, len(model) - MIB)
    model[-MIB:] = h.pread(MIB, len(model) - MIB)


def mixed(count):
    refused = 0
    for _ in range(count):
        length = random.randint(1, random.choice([8, 64, 1024])) * SECTOR
        offset = random.randrange(0, len(model) - length, SECTOR)
        data = random.randbytes(length) if random.random() < 0.8 else None
        flags = random.choice([0, 0, nbd.CMD_FLAG_FUA, 0 if data else nbd.CMD_FLAG_NO_HOLE])
        refused += not change(offset, length, data, flags)
    assert refused > 0


def check():
    for offset in range(0, len(model), MIB):
        assert h.pread(MIB, offset) == model[offset:offset + MIB], offset


h = nbd.NBD()
h.connect_uri(sys.argv[1])
with open(sys.argv[2], "a+b") as file:
    file.truncate(h.get_size())
    model = mmap.mmap(file.fileno(), 0)
seed = int(os.environ.get("DMIO_SEED") or random.randrange(1 << 32))
print("seed", seed, flush=True)
random.seed(seed)
for step in sys.argv[3:]:
    name, *numbers = step.split("=")
    globals()[name](*map(int, numbers))
    h.flush()
h.shutdown()
