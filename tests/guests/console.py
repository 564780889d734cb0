# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""console.py ADDRESS PORT: print the lines of serial ports that send there by UDP.

Each line gets the time at which it has ended.  The clock of a guest would not show its pauses.  A
line that is cut by a migration goes on from another host; a line of a run that goes on elsewhere
would be mixed into it, and so each host has its own buffer, and cut lines are left out.
"""

import collections
import re
import socket
import sys
import time

LINE = re.compile(rb"[0-9a-f]{8} [a-z ]+ \d+")

listener = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 22)
listener.bind((sys.argv[1], int(sys.argv[2])))
pending = collections.defaultdict(bytes)
while True:
    data, sender = listener.recvfrom(4096)
    *lines, pending[sender] = (pending[sender] + data).split(b"\n")
    for line in lines:
        if LINE.fullmatch(line.strip()):
            print(f"{time.monotonic():.3f} {line.strip().decode()}", flush=True)
        else:
            print(line.strip().decode(errors="replace"), file=sys.stderr, flush=True)
