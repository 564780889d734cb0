# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What an idle volume on three machines costs its host and each machine."""

import argparse
import time
from contextlib import ExitStack
from pathlib import Path

from defaults import Setting
from load import Load, measure
from named import Host
from report import Table
from rounds import Comparison
from servers import BLOCK, Server, private_directory

VOLUMES = 10
CALM_SECONDS = 12  # until extra connections and threads have ended
FIELDS = {"threads": ("status", "Threads:", "number"),
          "memory": ("smaps_rollup", "Pss_Anon:", "kib")}


def read_field(server: Server, file: str, key: str) -> int:
    words = Path(f"/proc/{server.process.pid}/{file}").read_text().split()
    return int(words[words.index(key) + 1])


def add_volumes(host: Host, machines: list[Server], names: range, directory: str) -> list[Server]:
    servers = [host.create_on(machines, f"v{n}", "--size=1G") for n in names]
    for server in servers:
        measure(server, Load("randflushedwrite", BLOCK, 1, requests=20), 0, directory)
    return servers


def run(name: str, options: argparse.Namespace, table: Table) -> None:
    """The first volume of a machine also pays for its libraries, so it is not counted."""
    with private_directory(options.disk_dir) as directory, ExitStack() as stack:
        machines = {host: host.start_machines(3)
                    for host in Setting(stack, options, directory).hosts()}
        for host, own in machines.items():
            add_volumes(host, own, range(1), directory)
        time.sleep(CALM_SECONDS)
        first = {(host, what): read_field(own[0], *field[:2])
                 for host, own in machines.items() for what, field in FIELDS.items()}
        servers = {host: add_volumes(host, own, range(1, 1 + VOLUMES), directory)
                   for host, own in machines.items()}
        time.sleep(CALM_SECONDS)
        for what, (file, key, unit) in FIELDS.items():
            values = {}
            for host, own in machines.items():
                values[f"{host.name}: machine"] = [
                    (read_field(own[0], file, key) - first[host, what]) / VOLUMES]
                values[f"{host.name}: host"] = [
                    sum(read_field(each, file, key) for each in servers[host]) / VOLUMES]
            table.figures(f"{name} {what}", unit, values, list(map(Comparison, values)), True)


PARTS = [("create-idle-volumes", run)]
