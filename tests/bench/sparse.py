# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""A new server on new sparse files, for one measurement.

So nothing that one server has left to do (flushing legs, clearing dirty bits, write-back) falls
into the time of another.  On a file system that is mounted with "discard", deleting the files can
take longer than the measurement: each scattered block that has reached the disk is one discard.
"""

import argparse
import os
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial

from cases import IN_FILE, NEW_LOG, floor, nbdkit, quorum
from recovery import FILES, control, dmioctl, make_sparse, wait_in_sync
from servers import Server, held, private_directory, serve

# Of (options, socket, regions), as in cases.py.
Command = Callable[[argparse.Namespace, str, list[str]], list[str]]


@dataclass(frozen=True)
class Contender:
    """settle: of (options, directory); brings the server into the state that is measured."""
    name: str
    command: Command
    settle: Callable[[argparse.Namespace, str], None] = lambda options, directory: None
    written: tuple[str, ...] = tuple(FILES)


def mirror(*parameters: str) -> Command:
    def command(options: argparse.Namespace, socket: str, regions: list[str]) -> list[str]:
        return [*nbdkit(socket), options.plugin, *parameters,
                "control=" + control(os.path.dirname(socket)), *regions]
    return command


def fail_second_leg(options: argparse.Namespace, directory: str) -> None:
    dmioctl(options, directory, "fail", FILES[1])


DMIO = Contender("dmio", mirror(NEW_LOG), wait_in_sync)
CHECKSUMS = Contender("integrity=on", mirror(NEW_LOG, "integrity=on"), wait_in_sync)
LEG_AWAY = Contender("a leg away", mirror(NEW_LOG), fail_second_leg, written=(FILES[0],))
FLOOR = Contender("floor", floor)
QUORUM = Contender("quorum", quorum(IN_FILE))


def kill(server: Server) -> None:
    server.process.kill()
    server.process.wait()


def delete_at_once(paths: list[str]) -> None:
    with held(), ThreadPoolExecutor(len(paths)) as threads:
        list(threads.map(os.unlink, paths))


@contextmanager
def serving(name: str, command: Command, options: argparse.Namespace,
            directory: str) -> Iterator[Server]:
    """It is killed: an orderly end would flush gigabytes that are about to be deleted."""
    with ExitStack() as stack:
        server = serve(stack, name, partial(command, options, regions=FILES), directory,
                       pause=0.005)
        stack.callback(kill, server)
        yield server


@contextmanager
def new_server(peer: Contender, size: int,
               options: argparse.Namespace) -> Iterator[tuple[Server, str]]:
    """Yields the server and the directory of its FILES."""
    with private_directory(options.disk_dir) as directory:
        paths = [os.path.join(directory, name) for name in FILES]
        for path in paths:
            make_sparse(path, size)
            # Also commits the deletion of the last measurement's files.
            with open(path, "rb") as file:
                os.fsync(file.fileno())
        with serving(peer.name, peer.command, options, directory) as server:
            peer.settle(options, directory)
            yield server, directory
        delete_at_once(paths)
