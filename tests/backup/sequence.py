# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""A load that writes numbered sequences, and the check that an image is a prefix of each.

sequence.py write URI STATE    makes STATE.LANE when that runs, and ends when there is STATE.stop
sequence.py check IMAGE BEFORE AFTER
sequence.py lap STATE          waits until each cell has been written again

Each lane is a connection that waits for one write before it sends the next.  The cells of the
lanes alternate, and some cross the border of a piece.  STATE has the last acknowledged number of
each lane; BEFORE and AFTER are copies of it, between which the instant has to be.
"""

import os
import pathlib
import struct
import sys
import threading
import time

LANES = 3
CELL = 12288
CELLS = 512  # of a lane: the volume has 18 MiB


def offset(lane, number):
    return (number * 197 % CELLS * LANES + lane) * CELL


def contents(number):
    return struct.pack("Q", max(number, 0)) * (CELL // 8)


def numbers(path):
    return struct.unpack(f"{LANES}Q", pathlib.Path(path).read_bytes())


def write_lane(uri, state, lane):
    import nbd

    number = numbers(state)[lane]
    fd = os.open(state, os.O_WRONLY)
    handle = nbd.NBD()
    handle.connect_uri(uri)
    while not os.path.exists(state + ".stop"):
        number += 1
        handle.pwrite(contents(number), offset(lane, number))
        os.pwrite(fd, struct.pack("Q", number), lane * 8)
        if not os.path.exists(f"{state}.{lane}"):
            pathlib.Path(f"{state}.{lane}").touch()
    handle.shutdown()


def write(uri, state):
    errors = []
    threading.excepthook = lambda failure: errors.append(str(failure.exc_value))
    lanes = [threading.Thread(target=write_lane, args=(uri, state, i)) for i in range(LANES)]
    for lane in lanes:
        lane.start()
    for lane in lanes:
        lane.join()
    sys.exit("\n".join(errors) or None)


def lap(state):
    begin = numbers(state)
    while any(now <= then + CELLS for now, then in zip(numbers(state), begin)):
        time.sleep(0.02)


def check(path, before, after):
    image = pathlib.Path(path).read_bytes()
    for lane, (least, most) in enumerate(zip(numbers(before), numbers(after))):
        last = max(struct.unpack_from("Q", image, offset(lane, n))[0] for n in range(CELLS))
        if not least <= last <= most + 1:
            sys.exit(f"lane {lane} ends with {last}, not between {least} and {most + 1}")
        for number in range(last - CELLS + 1, last + 1):
            if not image.startswith(contents(number), offset(lane, number)):
                sys.exit(f"lane {lane} has write {last}, but not {number}")
        print(f"lane {lane}: {least} <= {last} <= {most + 1}")


if __name__ == "__main__":
    {"write": write, "check": check, "lap": lap}[sys.argv[1]](*sys.argv[2:])
