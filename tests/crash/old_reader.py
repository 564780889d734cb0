# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""A client of a server that is going to be taken over (Q6).

old_reader.py SOCKET SECONDS

When the file "overwritten" appears, the next server has acknowledged a write.  Reads are sent then,
to several places, as those that were written lately wait anyway.  The server must answer none,
with data or with an error, and has to hang up in the end.  The files "connected" and "asked" tell
how far this program has come.
"""

import ctypes
import errno
import os
import sys
import time
from contextlib import suppress
from pathlib import Path

import nbd

BLOCK = 4096
READS = 8


def main() -> None:
    end = time.monotonic() + float(sys.argv[2])
    answers: list[int] = []

    def on_answer(error: ctypes.c_int) -> int:
        answers.append(error.value)
        return 1

    old = nbd.NBD()
    old.connect_unix(sys.argv[1])
    size = old.get_size()
    Path("connected").touch()
    while not Path("overwritten").exists():
        if time.monotonic() > end:
            sys.exit("the next server has acknowledged no write")
        time.sleep(0.01)
    with suppress(nbd.Error):   # it may have hung up already
        for offset in range(0, size, size // READS):
            old.aio_pread(nbd.Buffer(BLOCK), offset, on_answer)
    Path("asked").touch()
    with suppress(nbd.Error):
        while not old.aio_is_dead() and not old.aio_is_closed() and time.monotonic() < end:
            old.poll(100)
    for error in answers:
        if error == 0:
            sys.exit("the old server answers a read")
        if error not in (errno.ENOTCONN, errno.ESHUTDOWN):
            sys.exit("the old server gives an error instead of a wait: " + os.strerror(error))
    if not old.aio_is_dead() and not old.aio_is_closed():
        sys.exit("the old server does not hang up")


main()
