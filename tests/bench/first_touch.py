# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What it costs that chunks become dirty, and what a durable write of one block costs on the disk of the log.

Each measurement has a new mirror, so all chunks are clean when it begins.
"""

import mmap
import os
import time
from contextlib import ExitStack, contextmanager
from functools import partial

from cases import KiB, NEW_LOG, NO_LOG, dmio, floor, round_trip
from load import Load, measure, start_load
from report import progress
from rounds import Comparison, at_least, at_most, in_turn
from servers import BLOCK, MiB, check_space, prepare, private_directory, remove_logs, serve, stop

VOLUME = 10 * 1024 * MiB
CHUNK = MiB                     # what the log chooses for such a volume
FILES = ["first.img", "second.img"]
FLUSHES = 100                   # in a measurement

# So far apart that the first marks of the log cover none of the others.
SINGLE = Load("randwrite", BLOCK, 1, requests=FLUSHES, stride=8 * CHUNK)
RANDOM = Load("randwrite", BLOCK, 32, requests=8 * VOLUME // CHUNK)
STREAM = Load("write", 256 * KiB, 8, requests=2048)


def durable_block(flags, directory):
    """The ms that it takes to write a block again and to make it durable: by a flush, unless the flags do that."""
    block = mmap.mmap(-1, BLOCK)                # is aligned
    fd = os.open(os.path.join(directory, "block"), os.O_WRONLY | flags)
    try:
        begin = time.monotonic()
        for _ in range(FLUSHES):
            os.pwrite(fd, block, 0)
            if not flags & os.O_DSYNC:
                os.fdatasync(fd)
        return (time.monotonic() - begin) * 1e3 / FLUSHES
    finally:
        os.close(fd)


def measure_new(command, load, figure, options, directory):
    """What the last measurement has left in the page cache is written first."""
    remove_logs(FILES, directory)
    os.sync()
    with ExitStack() as stack:
        server = serve(stack, "server", lambda socket: command(options, socket, FILES), directory, pause=0.005)
        figures = measure(server, load, 0, directory)
        stop(server)
    return getattr(figures, figure)


@contextmanager
def write_load(options, directory):
    """Two files on the same disk are written as legs are, all the time."""
    with ExitStack() as stack:
        server = serve(stack, "load", lambda socket: dmio(lambda file: file + ",direct=on")(options, socket, FILES),
                       directory)
        stack.enter_context(start_load(server, Load("randwrite", BLOCK, 4), 3600, directory))
        yield


def flush_or_fua(name, options, table):
    """Would a write with FUA be a cheaper commit than a write and a flush?"""
    with private_directory(options.disk_dir) as directory:
        progress(name)
        prepare(["block"], MiB, directory)
        prepare(FILES, 256 * MiB, directory)
        measures = {"flush": partial(durable_block, 0, directory),
                    "FUA": partial(durable_block, os.O_DIRECT | os.O_DSYNC, directory)}
        comparisons = [Comparison("flush", "FUA", at_most(1.1))]
        table.figures(name, "latency", in_turn(measures, comparisons, options), comparisons)
        with write_load(options, directory):
            table.figures(name + " under load", "latency", in_turn(measures, comparisons, options), comparisons)


def first_touch(name, options, table):
    def compare(what, load, figure, commands, comparisons, **others):
        progress(name + what)
        measures = {peer: partial(measure_new, command, load, figure, options, directory)
                    for peer, command in commands.items()}
        table.figures(name + what, figure, in_turn({**measures, **others}, comparisons, options), comparisons)

    with private_directory(options.disk_dir) as directory:
        check_space(directory, VOLUME * len(FILES), name)
        progress(name + ": making files")
        prepare(["block"], MiB, directory)
        prepare(FILES, VOLUME, directory)
        compare("-4k-d1", SINGLE, "latency",
                {"dmio": dmio(log=NEW_LOG), "one log": one_log, "floor": floor,
                 "round trip": round_trip(VOLUME).command},
                [Comparison("dmio", "flush", at_most(1.1)), Comparison("one log", "flush"),
                 Comparison("floor", "flush")],
                flush=partial(durable_block, 0, directory))
        both = {"dmio": dmio(log=NEW_LOG), "log=none": dmio(log=NO_LOG)}
        compare("-4k-d32", RANDOM, "iops", both, [Comparison("dmio", "log=none", at_least(0.7))])
        compare("-256k-d8", STREAM, "iops", both, [Comparison("dmio", "log=none", at_least(0.7))])


def one_log(options, socket, regions):
    """A mirror whose log has only one copy, where remove_logs finds it."""
    return dmio(log=NEW_LOG, more=["log=%s.dmlog" % regions[0]])(options, socket, regions)


PARTS = [("commit-disk", flush_or_fua), ("first-touch-disk", first_touch)]
