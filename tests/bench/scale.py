# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Many mirrors on one machine, and many regions in one mirror."""

import glob
import os
import struct
import time
from collections import namedtuple
from contextlib import ExitStack
from functools import partial

import helpers
from cases import NEW_LOG, Peer, dmio, floor
from load import Load, end_load, measure, start_load
from report import progress
from rounds import Comparison, at_most, in_turn
from servers import BLOCK, MiB, changed_blocks, prepare, private_directory, serve, stop

# ------------------------------------------------------------- mirrors

MIRRORS = 100
VOLUME = 8 * MiB
WORK = Load("randwrite", BLOCK, 1)
WORK_SECONDS = 10
CALM_SECONDS = 20               # until what was written is clean, and a mirror idle
IDLE_SECONDS = 30

# Of a server since it started: how often a thread has gone to sleep, system calls that write, and those that flush.
Counts = namedtuple("Counts", "wakeups writes fsyncs")


def read_field(path, key):
    with open(path) as lines:
        return next(int(line.split()[1]) for line in lines if line.startswith(key + ":"))


def counter_of(server):
    return server.socket + ".syncs"


def count(server):
    proc = "/proc/%d" % server.process.pid
    with open(counter_of(server), "rb") as counter:
        return Counts(sum(read_field(path, "voluntary_ctxt_switches") for path in glob.glob(proc + "/task/*/status")),
                      read_field(proc + "/io", "syscw"), struct.unpack("Q", counter.read())[0])


def start_counted(stack, peer, options, directory):
    def command(socket):
        with open(socket + ".syncs", "wb") as counter:
            counter.write(bytes(8))
        return (["env", "LD_PRELOAD=" + helpers.path["count-syncs"], "DMIO_BENCH_COUNT=%s.syncs" % socket]
                + peer.command(options, socket, peer.files))

    prepare(peer.files, VOLUME, directory)
    return serve(stack, peer.name, command, directory, pause=0.005)


def watch(name, servers, seconds, aims, table):
    """Print what each server has and does in some seconds.  The last one is the floor."""
    def show(what, figure, values):
        table.figures("%s: %s" % (name, what), figure, {"dmio": values[:-1], "floor": values[-1:]},
                      [Comparison("dmio", aim=aims.get(what))], exact=True)

    def field(file, key):
        return [read_field("/proc/%d/%s" % (server.process.pid, file), key) for server in servers]

    before = [(count(server), time.monotonic()) for server in servers]
    time.sleep(seconds)
    rates = [[(new - old) / (time.monotonic() - begin) for new, old in zip(count(server), counts)]
             for server, (counts, begin) in zip(servers, before)]
    for what, values in zip(Counts._fields, zip(*rates)):
        show(what + " a second", "number", values)
    show("threads", "number", field("status", "Threads"))
    # The most so far: a kernel that takes unused pages away would flatter an idle server.
    show("resident", "peak", [kib / 1024 for kib in field("status", "VmHWM")])
    show("resident, but not of files", "peak", [kib / 1024 for kib in field("status", "RssAnon")])


def mirrors(name, options, table):
    """Each has two files and a control socket."""
    peers = [Peer("m%d" % i, 2, dmio(log=NEW_LOG, more=["control=m%d.ctl" % i])) for i in range(MIRRORS)]
    peers.append(Peer("floor", 2, floor))
    with private_directory(options.disk_dir) as directory, ExitStack() as stack:
        progress(name)
        servers = [start_counted(stack, peer, options, directory) for peer in peers]
        loads = [stack.enter_context(start_load(server, WORK, 3600, directory)) for server in servers]
        time.sleep(WORK_SECONDS / 2)
        watch(name + " at work", servers, WORK_SECONDS, {}, table)
        for process in loads:
            process.terminate()
        for process, server in zip(loads, servers):
            end_load(process, server, WORK, 0)
        time.sleep(CALM_SECONDS)
        watch(name + " idle", servers, IDLE_SECONDS,
              {"wakeups a second": at_most(0.1), "writes a second": at_most(0), "fsyncs a second": at_most(0),
               "resident": at_most(8)}, table)
        for peer, server in zip(peers, servers):
            stop(server)
            changed_blocks(peer.name, peer.files, VOLUME, directory)


# ------------------------------------------------------------- regions

REGIONS = 64


def regions(name, options, table):
    """What each region after the first adds to the time of a write; for the floor that is one pwrite."""
    def added(servers):
        one, many = [measure(server, WORK, options.seconds, directory).cost for server in servers]
        return (many - one) / (REGIONS - 1)

    def start(peer):
        prepare(peer.files, VOLUME, directory)
        return serve(stack, peer.name, lambda socket: peer.command(options, socket, peer.files), directory)

    comparisons = [Comparison("dmio", "floor", at_most(1.2))]
    with private_directory(options.dir) as directory, ExitStack() as stack:
        progress(name)
        measures = {peer: partial(added, [start(Peer("%s %d" % (peer, n), n, command)) for n in (1, REGIONS)])
                    for peer, command in (("dmio", dmio(log=NEW_LOG)), ("floor", floor))}
        table.figures(name, "cost", in_turn(measures, comparisons, options), comparisons)


PARTS = [("scale-100-mirrors", mirrors), ("64-regions", regions)]
