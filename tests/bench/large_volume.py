# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Random 4 KiB writes all over a large volume of sparse files on a disk.

The short cases warm a new server up until its rate stops rising, and then measure for a second, or
for --seconds if that is more.  No place is written twice.  Without flushes, little of that reaches
the disk in so short a time.  The sustained case has no warm-up, and lasts long enough to include
the kernel's write-back and two of the mirror's checkpoints.
"""

import argparse
import os
import time
from functools import partial
from typing import NamedTuple

from cases import KiB
from load import Load, measure
from recovery import FILES, GiB, TiB, allocated
from report import Table, progress
from rounds import Comparison, at_least, fixed_rounds
from servers import BLOCK, Failure, Server, check_space
from sparse import CHECKSUMS, DMIO, FLOOR, LEG_AWAY, QUORUM, Contender, new_server

WINDOW_SECONDS = 0.25
FLAT_WINDOWS = 3                # so many without a rise end the warm-up
RISE = 1.05                     # over the best window before them
MOST_WINDOWS = 20
LEAST_SECONDS = 1
SPACE = 12 * GiB                # for six seconds at 250,000 writes a second

SUSTAINED_SECONDS = 70
# Only one block in 32 is ever written, which bounds the space however fast the disk is.
SUSTAINED = Load("randwrite", BLOCK, 32, stride=128 * KiB)


class Result(NamedTuple):
    iops: float
    peak: float                 # MiB
    warm_up: float              # seconds


def is_rising(rates: list[float]) -> bool:
    earlier, last = rates[:-FLAT_WINDOWS], rates[-FLAT_WINDOWS:]
    return not earlier or max(last) > RISE * max(earlier)


def warm_up(server: Server, load: Load, directory: str) -> Load:
    """Returns the load that goes on with places that were not written yet."""
    rates: list[float] = []
    load = load._replace(first=0)
    while is_rising(rates) and len(rates) < MOST_WINDOWS:
        figures = measure(server, load, WINDOW_SECONDS, directory)
        rates.append(figures.iops)
        load = load._replace(first=figures.following)
    return load


def check_written(peer: Contender, blocks: int, directory: str) -> None:
    for name in peer.written:
        if allocated(os.path.join(directory, name)) < blocks * BLOCK:
            raise Failure(f"{peer.name}: {name} holds less than was written")


def steady_rate(peer: Contender, size: int, load: Load, name: str,
                options: argparse.Namespace) -> Result:
    progress(f"{name} {peer.name}")
    with new_server(peer, size, options) as (server, directory):
        begin = time.monotonic()
        load = warm_up(server, load, directory)
        warmed = time.monotonic() - begin
        figures = measure(server, load, max(options.seconds, LEAST_SECONDS), directory)
        check_written(peer, min(figures.following, size // BLOCK), directory)
    return Result(figures.iops, figures.peak, warmed)


def steady(size: int, load: Load, peers: list[Contender], comparisons: list[Comparison],
           name: str, options: argparse.Namespace, table: Table) -> None:
    def column(field: str) -> dict[str, list[float]]:
        return {peer: [getattr(each, field) for each in rounds] for peer, rounds in results.items()}

    check_space(options.disk_dir, SPACE, name)
    results = fixed_rounds({peer.name: partial(steady_rate, peer, size, load, name, options)
                            for peer in peers}, options.rounds)
    table.figures(name, "iops", column("iops"), comparisons, fixed=True)
    table.figures(name + " warm-up", "seconds", column("warm_up"), [Comparison(DMIO.name)])
    table.figures(name + " memory", "peak", column("peak"), [Comparison(DMIO.name)], exact=True)


def sustained(size: int, name: str, options: argparse.Namespace, table: Table) -> None:
    def rate(peer: Contender) -> float:
        progress(f"{name} {peer.name}")
        with new_server(peer, size, options) as (server, directory):
            figures = measure(server, SUSTAINED, SUSTAINED_SECONDS, directory)
            check_written(peer, min(figures.requests, places), directory)
        return float(figures.iops)

    places = size // SUSTAINED.stride
    check_space(options.disk_dir, len(FILES) * places * BLOCK + GiB, name)
    rates = fixed_rounds({peer.name: partial(rate, peer) for peer in (DMIO, FLOOR)},
                         options.long_rounds)
    table.figures(name, "iops", rates, [Comparison(DMIO.name, FLOOR.name, at_least(0.9))],
                  fixed=True)


def over_64g(load: Load, with_checksums: float) -> partial[None]:
    return partial(steady, 64 * GiB, load, [CHECKSUMS, FLOOR, DMIO, LEG_AWAY, QUORUM],
                   [Comparison(DMIO.name, FLOOR.name, at_least(0.9)),
                    Comparison(CHECKSUMS.name, FLOOR.name, at_least(with_checksums)),
                    Comparison(LEG_AWAY.name, DMIO.name, at_least(1)),
                    Comparison(DMIO.name, QUORUM.name),
                    Comparison(QUORUM.name, FLOOR.name)])


def over_1t(load: Load) -> partial[None]:
    return partial(steady, TiB, load, [FLOOR, DMIO, QUORUM],
                   [Comparison(DMIO.name, FLOOR.name, at_least(0.8)),
                    Comparison(DMIO.name, QUORUM.name),
                    Comparison(QUORUM.name, FLOOR.name)])


# Each with the share of the floor that is the aim with checksums.
LOADS = [(Load("randwrite", BLOCK, 1), 0.8),
         (Load("randwrite", BLOCK, 32), 0.8),
         (Load("randflushedwrite", BLOCK, 1), 0.65)]

PARTS = [
    *((f"disk-64g-{load.rw}-4k-d{load.depth}", over_64g(load, aim)) for load, aim in LOADS),
    *((f"disk-1t-{load.rw}-4k-d{load.depth}", over_1t(load)) for load, _ in LOADS),
    ("sustained-64g-disk", partial(sustained, 64 * GiB)),
]
