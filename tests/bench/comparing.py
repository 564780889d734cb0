# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What it costs and saves that the mirror compares before it writes.

Recovery is timed as in recovery.py, from the start of the server.  Each measurement begins with
none of the files in the page cache.
"""

import argparse
import os
import shutil
import time
from contextlib import ExitStack
from functools import partial

from recovery import (FILES, TiB, allocated, check_equal, dmioctl, make_sparse, recover,
                      start_mirror, timed, wait_in_sync, write_random)
from report import Table, progress
from rounds import Comparison, at_most, in_turn
from servers import Failure, MiB, check_space, private_directory, stop, volume_size


def paths(directory: str) -> list[str]:
    return [os.path.join(directory, name) for name in FILES]


def uncache(directory: str) -> None:
    for path in paths(directory):
        with open(path, "rb") as file:
            os.fsync(file.fileno())
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


def bytes_written(pid: int) -> int:
    """To storage, as the kernel counts them: the log, too."""
    with open(f"/proc/{pid}/io") as file:
        return next(int(line.split()[1]) for line in file if line.startswith("write_bytes:"))


def touched(name: str, options: argparse.Namespace, table: Table) -> None:
    """The second leg has a new time and the same data."""
    written: list[float] = []

    def by_dmio() -> float:
        os.utime(paths(directory)[1])
        uncache(directory)
        with ExitStack() as stack:
            begin = time.monotonic()
            server = start_mirror(stack, options, directory, pause=0.01)
            wait_in_sync(options, directory)
            seconds = time.monotonic() - begin
            written.append(bytes_written(server.process.pid) / MiB)
            stop(server)
        return seconds

    def by_cmp() -> float:
        uncache(directory)
        return float(timed(check_equal, directory))

    with private_directory(options.disk_dir) as directory:
        check_space(directory, 2 * options.data * MiB, name)
        progress(name)
        write_random(paths(directory)[0], options.data * MiB)
        shutil.copyfile(*paths(directory))
        with ExitStack() as stack:
            stop(start_mirror(stack, options, directory, "init=clean"))
        comparisons = [Comparison("dmio", "cmp", at_most(1.2))]
        values = in_turn({"dmio": by_dmio, "cmp": by_cmp}, comparisons, options)
    table.figures(name, "seconds", values, comparisons)
    table.figures(name + " written", "peak", {"dmio": written},
                  [Comparison("dmio", aim=at_most(1))], exact=True)


def empty(name: str, options: argparse.Namespace, table: Table) -> None:
    """The second leg is all hole; against the plugin of --before."""
    def once(plugin: str) -> float:
        make_sparse(paths(directory)[1], options.data * MiB)
        uncache(directory)
        seconds = recover(argparse.Namespace(**{**vars(options), "plugin": plugin}), directory)
        check_equal(directory)
        return float(seconds)

    with private_directory(options.disk_dir) as directory:
        check_space(directory, 2 * options.data * MiB, name)
        progress(name)
        write_random(paths(directory)[0], options.data * MiB)
        comparisons = [Comparison("now", "before", at_most(1))]
        measures = {"now": partial(once, options.plugin), "before": partial(once, options.before)}
        table.figures(name, "seconds", in_turn(measures, comparisons, options), comparisons)


def grow(parameters: list[str], name: str, options: argparse.Namespace, table: Table) -> None:
    """A volume that is all hole grows from 1 to 4 TiB, until it is in sync."""
    def once() -> float:
        with private_directory(options.disk_dir) as directory, ExitStack() as stack:
            for path in paths(directory):
                make_sparse(path, TiB)
            server = start_mirror(stack, options, directory, "init=clean", *parameters)
            wait_in_sync(options, directory)
            for path in paths(directory):
                os.truncate(path, 4 * TiB)
            begin = time.monotonic()
            dmioctl(options, directory, "grow")
            if volume_size(server) != 4 * TiB:
                raise Failure("the volume has not grown to 4 TiB")
            wait_in_sync(options, directory)
            seconds = time.monotonic() - begin
            stop(server)
            if any(allocated(path) > MiB for path in paths(directory)):
                raise Failure("the legs are not thin any more")
        return seconds

    progress(name)
    comparisons = [Comparison("dmio", aim=at_most(10))]
    table.figures(name, "seconds", in_turn({"dmio": once}, comparisons, options), comparisons)


PARTS = [
    ("recovery-touched-disk", touched),
    ("recovery-empty-before-disk", empty),
    ("grow-thin-disk", partial(grow, [])),
    ("grow-thin-integrity-disk", partial(grow, ["integrity=on"])),
]
