# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Two quick leg servers and one whose writes take 20 ms, against the two alone (P3).

Each round has a new mirror.  It is loaded for WITHIN seconds; then the two mirrors take turns.
"""

import os
import statistics
import time
from argparse import Namespace
from contextlib import ExitStack

from cases import nbdkit
from load import Load, end_load, measure, start_load
from lost_leg import AWAY, wait_for_state
from report import Table, progress
from rounds import Comparison, at_least, at_most, fixed_rounds
from servers import BLOCK, MiB, Server, prepare, private_directory, serve, uri

NAME = "slow-leg"
VOLUME = 64 * MiB
WITHIN = 7
TURNS, TURN_SECONDS = 6, 0.2


def start(stack: ExitStack, name: str, delays: list[int], plugin: str, directory: str) -> Server:
    leg_plugin = os.path.join(os.path.dirname(plugin), "nbdkit-dmio-leg-plugin.so")
    legs = []
    for i, delay in enumerate(delays):
        file = f"{name}{i}.img"
        slow = ["--filter=delay", f"wdelay={delay}ms"] if delay else []
        prepare([file], VOLUME, directory)
        leg = serve(stack, f"{name}{i}", lambda socket: nbdkit(socket) + [leg_plugin, file] + slow,
                    directory)
        legs.append(uri(leg.socket))
    more = ["init=clean", f"log={name}.dmlog", f"control={directory}/{name}.ctl"]
    return serve(stack, name, lambda socket: nbdkit(socket) + [plugin] + legs + more, directory)


def one_round(load: Load, options: Namespace) -> dict[str, float]:
    with private_directory(options.dir) as directory, ExitStack() as stack:
        two = start(stack, "two", [0, 0], options.plugin, directory)
        three = start(stack, "three", [0, 20, 0], options.plugin, directory)
        begun = time.monotonic()
        with start_load(three, load, WITHIN, directory) as process:
            out = wait_for_state(options.plugin, f"{directory}/three.ctl", AWAY) - begun
            end_load(process, three, load, WITHIN)
        rates = fixed_rounds({"two": lambda: measure(two, load, TURN_SECONDS, directory).iops,
                              "three": lambda: measure(three, load, TURN_SECONDS, directory).iops},
                             TURNS)
    return {"out": out} | {peer: statistics.median(each) for peer, each in rates.items()}


def run(name: str, options: Namespace, table: Table) -> None:
    for depth in 1, 32:
        progress(name)
        rounds = [one_round(Load("randwrite", BLOCK, depth), options)
                  for _ in range(options.rounds)]
        values = {key: [each[key] for each in rounds] for key in rounds[0]}
        table.figures(f"{name}, depth {depth}: until it is out", "seconds",
                      {"three": values.pop("out")}, [Comparison("three", aim=at_most(10))],
                      fixed=True)
        table.figures(f"{name}, depth {depth}", "iops", values,
                      [Comparison("three", "two", at_least(0.8))], fixed=True)
