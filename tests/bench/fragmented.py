# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""The resync of a fragmented sparse leg on machines, against nbdcopy.

A leg server lets only its volume write.  So nbdcopy copies the same image between two
nbdkit servers with the same TLS.  Only the data counts for the bandwidth.
"""

import argparse
import os
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from load import Load, start_load
from mounts import run
from named import HOST, Host, serve_machine
from recovery import make_sparse, timed
from report import Table, progress
from rounds import Comparison, at_least, in_turn
from servers import BLOCK, MiB, Server, private_directory, uri

SIZE = 256 * MiB
EXTENT, STRIDE = 4 * BLOCK, 16 * BLOCK
DATA_MIB = SIZE // STRIDE * EXTENT / MiB
WRITES = Load("randwrite", BLOCK, 1, stride=STRIDE)


def make_image(path: Path) -> None:
    with path.open("wb") as image:
        image.truncate(SIZE)
        for offset in range(0, SIZE, STRIDE):
            os.pwrite(image.fileno(), os.urandom(EXTENT), offset)


def resync(host: Host, server: Server, has_clients: bool) -> float:
    image = host.root / "image"
    make_image(image)
    host.dmioctl("-m", "v", "fail", "2")
    run("nbdcopy", "--flush", "--destination-is-zero", str(image), uri(server.socket))
    with ExitStack() as stack:
        if has_clients:
            stack.enter_context(start_load(server, WRITES, 600, host.root))
        seconds = timed(host.dmioctl, "-m", "v", "add", "2")
        seconds += timed(host.dmioctl, "-m", "v", "wait", "--legs", "--timeout", "600")
    return DATA_MIB / float(seconds)


def serve_file(stack: ExitStack, host: Host, name: str) -> str:
    home = host.root / f"server-of-{name}"
    home.mkdir()
    server = serve_machine(stack, home, True, "--tls=require", f"--tls-psk={host.key}", "file",
                           str(host.root / name))
    user = host.key.read_text().partition(":")[0]
    return f"nbds://{user}@{HOST}:{server.socket}/?tls-psk-file={host.key}"


def compare(name: str, options: argparse.Namespace, table: Table) -> None:
    with private_directory(options.dir) as directory, ExitStack() as stack:
        progress(name)
        host = Host(stack, "dmio", options.plugin, directory)
        server = host.create_on(host.start_machines(3), "v", "--size", str(SIZE))
        make_image(host.root / "image")
        make_sparse(host.root / "copy", SIZE)
        ends = [serve_file(stack, host, file) for file in ("image", "copy")]
        measures = {"idle": partial(resync, host, server, False),
                    "clients write": partial(resync, host, server, True),
                    "nbdcopy": lambda: DATA_MIB / timed(run, "nbdcopy", "--flush", *ends)}
        comparisons = [Comparison(each, "nbdcopy", at_least(0.5))
                       for each in ("idle", "clients write")]
        table.figures(name, "bandwidth", in_turn(measures, comparisons, options), comparisons)


PARTS = [("recovery-fragmented", compare)]
