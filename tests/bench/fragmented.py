# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""The resync of a fragmented sparse leg on machines, against nbdcopy.

A leg server lets only its volume write.  So nbdcopy copies the same image between two
nbdkit servers with the same TLS.  Only the data counts for the bandwidth.  Both copies are
also measured while a client writes to the volume.
"""

import argparse
import os
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path
from typing import NamedTuple

from load import Load, end_load, measure, start_load
from mounts import run
from named import HOST, Host, serve_machine
from recovery import make_sparse, timed
from report import Table, progress
from rounds import Comparison, at_least, fixed_rounds
from servers import BLOCK, MiB, Server, private_directory, uri

SIZE = 256 * MiB
EXTENT, STRIDE = 4 * BLOCK, 16 * BLOCK
DATA_MIB = SIZE // STRIDE * EXTENT / MiB
WRITES = Load("randwrite", BLOCK, 1, stride=STRIDE)
ACTIVE_SECONDS = 0.2  # for less than this after a request, a resync gives way to clients


def make_image(path: Path) -> None:
    with path.open("wb") as image:
        image.truncate(SIZE)
        for offset in range(0, SIZE, STRIDE):
            os.pwrite(image.fileno(), os.urandom(EXTENT), offset)


class Round(NamedTuple):
    bandwidth: float  # of the copy, in MiB/s
    iops: float  # of the clients meanwhile


def copy_beside(copy: Callable[[], object], host: Host, loaded: Server | None) -> Round:
    """Run COPY while clients write to LOADED."""
    if loaded is None:
        return Round(DATA_MIB / timed(copy), 0)
    with start_load(loaded, WRITES, 600, host.root) as process:
        seconds = timed(copy)
        process.terminate()
        return Round(DATA_MIB / seconds, end_load(process, loaded, WRITES, 0).iops)


def take_back(host: Host) -> None:
    host.dmioctl("-m", "v", "add", "2")
    host.dmioctl("-m", "v", "wait", "--legs", "--timeout", "600")


def resync(host: Host, server: Server, has_clients: bool) -> Round:
    image = host.root / "image"
    make_image(image)
    host.dmioctl("-m", "v", "fail", "2")
    run("nbdcopy", "--flush", "--destination-is-zero", str(image), uri(server.socket))
    time.sleep(ACTIVE_SECONDS)
    return copy_beside(partial(take_back, host), host, server if has_clients else None)


def serve_file(stack: ExitStack, host: Host, name: str) -> str:
    home = host.root / f"server-of-{name}"
    home.mkdir()
    server = serve_machine(stack, home, "--tls=require", f"--tls-psk={host.key}", "file",
                           str(host.root / name))
    user = host.key.read_text().partition(":")[0]
    return f"nbds://{user}@{HOST}:{server.socket}/?tls-psk-file={host.key}"


def report(name: str, table: Table, rounds: dict[str, list[Round]]) -> None:
    copies = {peer: [r.bandwidth for r in own] for peer, own in rounds.items() if own[0].bandwidth}
    clients = {peer: [r.iops for r in own] for peer, own in rounds.items() if own[0].iops}
    table.figures(name, "bandwidth", copies,
                  [Comparison("resync, idle", "nbdcopy, idle", at_least(0.5)),
                   Comparison("resync, loaded", "nbdcopy, loaded", at_least(0.5)),
                   Comparison("resync, loaded", "nbdcopy, idle")], fixed=True)
    table.figures(f"{name}: the clients' writes", "iops", clients,
                  [Comparison("resync, loaded", "no copy"),
                   Comparison("nbdcopy, loaded", "no copy")], fixed=True)


def compare(name: str, options: argparse.Namespace, table: Table) -> None:
    with private_directory(options.dir) as directory, ExitStack() as stack:
        progress(name)
        host = Host(stack, "dmio", options.plugin, directory)
        server = host.create_on(host.start_machines(3), "v", "--size", str(SIZE))
        make_image(host.root / "image")
        make_sparse(host.root / "copy", SIZE)
        ends = [serve_file(stack, host, file) for file in ("image", "copy")]
        nbdcopy = partial(run, "nbdcopy", "--flush", *ends)
        report(name, table, fixed_rounds({
            "resync, idle": partial(resync, host, server, False),
            "nbdcopy, idle": partial(copy_beside, nbdcopy, host, None),
            "resync, loaded": partial(resync, host, server, True),
            "nbdcopy, loaded": partial(copy_beside, nbdcopy, host, server),
            "no copy": lambda: Round(0, measure(server, WRITES, 1, host.root).iops),
        }, options.rounds))


PARTS = [("recovery-fragmented", compare)]
