# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""What losetup cannot do to a loop device.

loop.py pull DEVICE    it loses its size and fails all requests, as a disk does that is unplugged
loop.py remove DEVICE  it goes away with its node; the status is 1 while it is in use
"""

import errno
import fcntl
import struct
import sys

LOOP_SET_STATUS64 = 0x4C04
LOOP_GET_STATUS64 = 0x4C05
LOOP_CTL_REMOVE = 0x4C81
STATUS_BYTES = 232
OFFSET_AT = 24


def pull(device):
    status = bytearray(STATUS_BYTES)
    with open(device, "rb") as loop:
        fcntl.ioctl(loop, LOOP_GET_STATUS64, status)
        struct.pack_into("Q", status, OFFSET_AT, 1 << 50)
        fcntl.ioctl(loop, LOOP_SET_STATUS64, status)


def remove(device):
    with open("/dev/loop-control", "rb") as control:
        try:
            fcntl.ioctl(control, LOOP_CTL_REMOVE, int(device.removeprefix("/dev/loop")))
        except OSError as error:
            if error.errno != errno.EBUSY:
                raise
            sys.exit(1)


for name in sys.argv[2:]:
    {"pull": pull, "remove": remove}[sys.argv[1]](name)
