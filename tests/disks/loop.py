# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""What losetup cannot do to a loop device.

loop.py add DEVICE     it exists, without a file unless it has one
loop.py pull DEVICE    it loses its size and fails all requests, as a disk does that is unplugged
loop.py remove DEVICE  it goes away with its node; the status is 1 while it is in use
"""

import errno
import fcntl
import struct
import sys

LOOP_SET_STATUS64 = 0x4C04
LOOP_GET_STATUS64 = 0x4C05
LOOP_CTL_ADD = 0x4C80
LOOP_CTL_REMOVE = 0x4C81
STATUS_BYTES = 232
OFFSET_AT = 24


def pull(device):
    status = bytearray(STATUS_BYTES)
    with open(device, "rb") as loop:
        fcntl.ioctl(loop, LOOP_GET_STATUS64, status)
        struct.pack_into("Q", status, OFFSET_AT, 1 << 50)
        fcntl.ioctl(loop, LOOP_SET_STATUS64, status)


def control(request, device, expected):
    """False if it fails with the expected error."""
    with open("/dev/loop-control", "rb") as file:
        try:
            fcntl.ioctl(file, request, int(device.removeprefix("/dev/loop")))
        except OSError as error:
            if error.errno != expected:
                raise
            return False
    return True


def add(device):
    control(LOOP_CTL_ADD, device, errno.EEXIST)


def remove(device):
    if not control(LOOP_CTL_REMOVE, device, errno.EBUSY):
        sys.exit(1)


for name in sys.argv[2:]:
    {"add": add, "pull": pull, "remove": remove}[sys.argv[1]](name)
