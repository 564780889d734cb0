# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What a crash costs after 10 s of random 4 KiB writes at depth 32 all over a large volume.

The server gets SIGKILL with writes in flight.  Times count from the start of the next server: until
it has answered a read of a block that was written just before the crash, and until it is in sync.
The floor and quorum have no part in this, as they do not recover.

For a power cut, each copy of the log then gets a new inode, and all files are flushed and dropped
from the page cache.  So the mirror cannot tell that the cache of its log was kept, has to go by
what it had made durable, and reads the legs from the disk.  No write is lost or torn, though: the
legs differ only by what was in flight, where a real power cut leaves far more to write.  Caches
below the page cache, and the file system's own of its metadata, stay warm.
"""

import argparse
import glob
import json
import os
import shutil
import time
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from cases import KiB
from comparing import uncache
from load import Load, start_load
from recovery import GiB, TiB, dmioctl, wait_in_sync
from report import Table, progress
from rounds import Comparison, at_most, fixed_rounds
from servers import (BLOCK, FILL, SERVER_TIMEOUT, Failure, MiB, Server, check_alive, check_space,
                     server_failure, uri)
from sparse import DMIO, kill, mirror, new_server, serving

try:
    import nbd
except ImportError:             # the other cases do without it
    nbd = None

LOAD = Load("randwrite", BLOCK, 32)
LOAD_SECONDS = 10
SPACE = 20 * GiB                # for that time at 250,000 writes a second
MARK = FILL[:BLOCK]             # load.c never writes these bytes
REQUEST_TIMEOUT = 300


class Recovery(NamedTuple):
    first_read: float           # seconds
    in_sync: float
    compared: float             # MiB
    written: float              # KiB


def request(server: Server, send: Callable[["nbd.NBD"], int]) -> None:
    """Connects, and waits for the answer to what send sends."""
    def wait(is_done: Callable[[], bool], seconds: float) -> None:
        deadline = time.monotonic() + seconds
        while not is_done():
            if time.monotonic() > deadline:
                raise server_failure(server, f"no answer after {seconds} seconds")
            handle.poll(100)

    handle = nbd.NBD()
    try:
        handle.aio_connect_uri(uri(server.socket))
        wait(handle.aio_is_ready, SERVER_TIMEOUT)
        wait(partial(handle.aio_command_completed, send(handle)), REQUEST_TIMEOUT)
    except nbd.Error as e:
        raise server_failure(server, str(e)) from e


def write_mark(server: Server, offset: int) -> None:
    data = nbd.Buffer.from_bytearray(bytearray(MARK))
    request(server, lambda handle: handle.aio_pwrite(data, offset))


def read_mark(server: Server, offset: int) -> None:
    data = nbd.Buffer(BLOCK)
    request(server, lambda handle: handle.aio_pread(data, offset))
    if data.to_bytearray() != MARK:
        raise server_failure(server, "a write that was answered before the crash is lost")


def crash_under_load(server: Server, mark: int, directory: str) -> None:
    with start_load(server, LOAD, LOAD_SECONDS + REQUEST_TIMEOUT, directory) as load:
        time.sleep(LOAD_SECONDS)
        check_alive(server)
        write_mark(server, mark)
        if load.poll() is not None:
            raise server_failure(server, "the load has ended: " + load.stderr.read().strip())
        kill(server)


def cut_power(directory: str) -> None:
    logs = glob.glob(os.path.join(glob.escape(directory), "*.dmlog"))
    if not logs:
        raise Failure("the mirror has no log beside its legs")
    for log in logs:
        shutil.copy2(log, log + ".new")
        with open(log + ".new", "rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        os.rename(log + ".new", log)
    uncache(directory)


def recover(mark: int, options: argparse.Namespace, directory: str) -> Recovery:
    begin = time.monotonic()
    with serving(DMIO.name, mirror(), options, directory) as server:
        read_mark(server, mark)
        first_read = time.monotonic() - begin
        wait_in_sync(options, directory)
        in_sync = time.monotonic() - begin
        status = json.loads(dmioctl(options, directory, "status", "--json"))
        if status["to_reconcile"] or not status["mirrored"]:
            raise server_failure(server, "not in sync after 'dmioctl wait'")
    if "compared" not in status:
        raise Failure("this build of the plugin does not tell what it has compared and written")
    return Recovery(first_read, in_sync, status["compared"] / MiB, status["written"] / KiB)


def crash(size: int, power_cut: bool, name: str, options: argparse.Namespace, table: Table) -> None:
    def once() -> Recovery:
        progress(name)
        # Far from the start, where the comparing in the background begins.
        mark = size // 8 * 7
        with new_server(DMIO, size, options) as (server, directory):
            crash_under_load(server, mark, directory)
            if power_cut:
                cut_power(directory)
            return recover(mark, options, directory)

    if nbd is None:
        raise Failure("it needs Python's module nbd (package python3-libnbd)")
    check_space(options.disk_dir, SPACE, name)
    rounds = fixed_rounds({DMIO.name: once}, options.long_rounds)[DMIO.name]
    for field, unit, aim in (("first_read", "seconds", None if power_cut else at_most(1)),
                             ("in_sync", "seconds", None),
                             ("compared", "mib", None),
                             # Only what was in flight can differ.
                             ("written", "kib", at_most(LOAD.depth * LOAD.size // KiB))):
        table.figures(f"{name} {field.replace('_', ' ')}", unit,
                      {DMIO.name: [getattr(each, field) for each in rounds]},
                      [Comparison(DMIO.name, aim=aim)], exact=unit != "seconds", fixed=True)


PARTS = [(f"crash-{kind}-{label}-disk", partial(crash, size, power_cut))
         for kind, power_cut in (("kill", False), ("power-cut", True))
         for label, size in (("64g", 64 * GiB), ("1t", TiB))]
