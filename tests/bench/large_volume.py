# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Random writes over a volume so large that most of them find their chunk clean.

Each measurement has new sparse files and a new server, so that nothing which one server has left
to do (flushing legs, clearing dirty bits, write-back) falls into the time of another.  It lasts for
seconds, whatever --seconds and --limit say: the mirror looks for idle chunks only every 2 s.
"""

import argparse
import os
from contextlib import ExitStack

from cases import IN_FILE, NEW_LOG, Peer, dmio, floor, quorum
from load import Load, measure
from report import Table, progress
from rounds import Comparison
from servers import BLOCK, Failure, MiB, check_space, private_directory, serve

VOLUME = 64 * 1024 * MiB
SPACE = 8 * 1024 * MiB          # for what one measurement writes
WARM_UP_SECONDS = 2
SECONDS = 3
ROUNDS = 6                      # the fewest whose extremes are a 95 % interval of the median

PEERS = [
    Peer("dmio", 2, dmio(log=NEW_LOG)),
    Peer("floor", 2, floor),
    Peer("chunk=128M", 2, dmio(log=NEW_LOG, more=["chunk=128M"])),
    Peer("quorum", 2, quorum(IN_FILE)),
]
COMPARISONS = [Comparison(peer, over)
               for over in ("floor", "quorum") for peer in ("dmio", "chunk=128M")]


def writes_a_second(peer: Peer, load: Load, options: argparse.Namespace) -> float:
    with private_directory(options.disk_dir) as directory, ExitStack() as stack:
        paths = [os.path.join(directory, name) for name in peer.files]
        for path in paths:
            with open(path, "wb") as file:
                file.truncate(VOLUME)
        os.sync()
        server = serve(stack, peer.name,
                       lambda socket: peer.command(options, socket, peer.files), directory)
        measure(server, load, WARM_UP_SECONDS, directory)
        figures = measure(server, load, SECONDS, directory)
        # An orderly end would flush gigabytes that are about to be deleted.
        server.process.kill()
        server.process.wait()
        for path in paths:
            if os.stat(path).st_blocks * 512 < figures.requests * BLOCK:
                raise Failure("%s: %s holds less than was written" % (peer.name, path))
    return float(figures.iops)


def run(name: str, options: argparse.Namespace, table: Table) -> None:
    check_space(options.disk_dir, SPACE, name)
    for depth in (1, 32):
        case = "%s-randwrite-4k-d%d" % (name, depth)
        values: dict[str, list[float]] = {peer.name: [] for peer in PEERS}
        for n in range(ROUNDS):
            for peer in PEERS[::-1] if n % 2 else PEERS:
                progress("%s %s" % (case, peer.name))
                values[peer.name].append(
                    writes_a_second(peer, Load("randwrite", BLOCK, depth), options))
        table.figures(case, "iops", values, COMPARISONS)


PARTS = [("disk-64g", run)]
