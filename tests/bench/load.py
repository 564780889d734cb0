# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Load a server with load.c, and say how it did."""

import os
import stat
import subprocess
from collections import namedtuple

import helpers
from servers import MiB, check_alive, child, peak_memory, server_failure, uri

LOAD_TIMEOUT = 120              # seconds beyond the time it measures

# rw: read, write, randread, randwrite or randflushedwrite; size: of a request; depth: how many are in flight; requests:
# how many in all, or 0 for as many as there is time for; stride: they begin at multiples of that, or 0: of size.
# first: the position in the order of places at which it begins, or None for load.c's default.
Load = namedtuple("Load", "rw size depth requests stride name first", defaults=(0, 0, "", None))

# requests: how many; iops, bandwidth: of those a second, and of MiB; latency: the mean, in ms; cost: time for each, in
# us; peak: MiB, the most memory that the server had since it started; following: the first of a load that goes on.
Figures = namedtuple("Figures", "requests iops bandwidth latency cost peak following")


def start_load(server, load, seconds, directory):
    """A context manager for the process."""
    target = server.socket if stat.S_ISBLK(os.stat(server.socket).st_mode) else uri(server.socket)
    argv = [helpers.path["load"], target, load.rw, load.size, load.depth, load.stride or load.size,
            seconds, load.requests] + ([] if load.first is None else [load.first])
    return child([str(each) for each in argv], directory, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)


def end_load(process, server, load, seconds):
    try:
        out, err = process.communicate(timeout=seconds + LOAD_TIMEOUT)
    except subprocess.TimeoutExpired:
        raise server_failure(server, "the load did not end")
    check_alive(server)
    if process.returncode != 0:
        raise server_failure(server, err.strip())
    requests, took, following = map(float, out.split())
    iops = requests / took
    return Figures(requests, iops, iops * load.size / MiB, 1e3 * load.depth / iops, 1e6 / iops, peak_memory(server),
                   int(following))


def measure(server, load, seconds, directory):
    """Load one server, for some seconds unless the load has a number of requests."""
    with start_load(server, load, seconds, directory) as process:
        return end_load(process, server, load, seconds)
