# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Three leg servers with a majority log, beside qemu's quorum driver over three NBD servers.

Quorum is measured over nbdkit's file plugin as it comes, and over that with one thread, which suits
files in memory better.  The servers behind are reached by Unix sockets, or by TCP on loopback.
"""

import argparse
import os
import time
from contextlib import ExitStack
from functools import partial
from urllib.parse import quote

import cases
from load import Load, measure
from named import HOST, free_port
from report import Table, progress
from rounds import Comparison, at_least, in_turn
from servers import (BLOCK, SERVER_TIMEOUT, Failure, MiB, Server, changed_blocks, check_alive,
                     child, prepare, private_directory, serve, server_failure, stop)

VOLUME = 64 * MiB
LOG = 32 * MiB
WARM = Load("write", BLOCK, 32, requests=VOLUME // MiB, stride=MiB)

# With the aim against quorum.
LOADS = [(Load("randwrite", BLOCK, 1, name="randwrite-4k-d1"), at_least(1.1)),
         (Load("randwrite", BLOCK, 32, name="randwrite-4k-d32"), at_least(1.5)),
         (Load("write", MiB, 8, name="write-1m-d8"), None)]


def legs_of(peer: str) -> list[str]:
    return [f"{peer}-{n}/vol/leg.img" for n in range(3)]


def serve_leg(stack: ExitStack, leg: str, plugin: list[str], tcp: bool, directory: str) -> Server:
    """With TCP, the socket of the result is a port."""
    home = os.path.join(directory, leg.partition("/")[0])
    address = free_port() if tcp else home + ".sock"
    argv = ["nbdkit", "-f", "--exit-with-parent", "-P", home + ".pid",
            *(["-i", HOST, "-p"] if tcp else ["-U"]), address, *plugin]
    with open(home + ".log", "wb") as log:
        process = stack.enter_context(child(argv, home, stdout=log, stderr=log))
    server = Server("server of " + leg, process, address, home + ".log", ())
    deadline = time.monotonic() + SERVER_TIMEOUT
    while not os.path.exists(home + ".pid"):
        check_alive(server)
        if time.monotonic() > deadline:
            raise server_failure(server, "does not start")
        time.sleep(0.01)
    return server


def make_legs(peer: str, volume: int, directory: str) -> list[str]:
    for leg in legs_of(peer):
        replica = os.path.dirname(os.path.join(directory, leg))
        os.makedirs(replica)
        with open(os.path.join(replica, "log.img"), "wb") as log:
            log.truncate(LOG)
    prepare(legs_of(peer), volume, directory)
    return legs_of(peer)


def start_dmio(stack: ExitStack, peer: str, plugin: str, volume: int, tcp: bool,
               directory: str) -> Server:
    leg_plugin = [os.path.join(os.path.dirname(plugin), "nbdkit-dmio-leg-plugin.so"), "dir=.",
                  "trusted-network=yes"]
    behind = [serve_leg(stack, leg, leg_plugin, tcp, directory)
              for leg in make_legs(peer, volume, directory)]
    members = [f"{key}=nbd://{HOST}:{each.socket}/vol/{export}" if tcp
               else f"{key}=nbd+unix:///vol/{export}?socket={quote(each.socket)}"
               for key, export in (("region", "leg"), ("log", "log")) for each in behind]
    arguments = [plugin, "init=clean", "log-quorum=majority", *members]
    return serve(stack, peer, lambda path: cases.nbdkit(path) + arguments, directory, behind)


def start_quorum(stack: ExitStack, peer: str, threads: int, tcp: bool, directory: str) -> Server:
    behind = [serve_leg(stack, leg, ["-t", str(threads), "file", "vol/leg.img"], tcp, directory)
              for leg in make_legs(peer, VOLUME, directory)]
    command = cases.quorum(["driver=nbd", "server.type=inet", "server.host=" + HOST,
                            "server.port=%s"] if tcp else cases.ON_SERVER)
    return serve(stack, peer, lambda path: command(None, path, [each.socket for each in behind]),
                 directory, behind)


def rate(server: Server, load: Load, seconds: float, directory: str) -> float:
    progress(f"{load.name} {server.name}")
    measure(server, WARM, 0, directory)
    return measure(server, load, seconds, directory).iops


def run(tcp: bool, name: str, options: argparse.Namespace, table: Table) -> None:
    with private_directory(options.dir) as directory, ExitStack() as stack:
        servers = [start_dmio(stack, "dmio", options.plugin, VOLUME, tcp, directory),
                   start_quorum(stack, "quorum", 16, tcp, directory),
                   start_quorum(stack, "quorum-t1", 1, tcp, directory)]
        if options.before:
            servers.append(start_dmio(stack, "before", options.before, VOLUME, tcp, directory))
        for load, aim in LOADS:
            comparisons = [Comparison("dmio", each.name, None if each.name == "before" else aim)
                           for each in servers[1:]]
            rates = in_turn({each.name: partial(rate, each, load, options.seconds, directory)
                             for each in servers}, comparisons, options)
            table.figures(f"{name} {load.name}", "iops", rates, comparisons)
        for each in servers:
            stop(each)
            if changed_blocks(each.name, legs_of(each.name), VOLUME, directory) <= WARM.requests:
                raise Failure(f"{each.name}: its files do not hold what was written")


PARTS = [("three-copies-unix", partial(run, False)), ("three-copies-tcp", partial(run, True))]
