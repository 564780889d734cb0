# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Mirrors as 'dmioctl create' and 'attach' make them: with checksums, and on machines with TLS.

With --before, the dmioctl and plugins of that build take part, too.
"""

import argparse
import shutil
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import cases
import helpers
import mounts
import postgres
from counts import count, print_counts
from load import Load, measure
from named import HOST, Host, serve_machine
from report import Table, progress
from rounds import Comparison, at_least, in_turn
from servers import BLOCK, MiB, Server, held, private_directory, serve

GiB = 1024 * MiB
STEADY = 0.1  # the widest interval, as a part of the ratio
COUNTED_SECONDS = 0.5
# The first write to a clean chunk costs more.  The peers warm up in turn, as chunks soon get clean.
WARM_ROUNDS, WARM_SECONDS = 4, 0.25
FILLED = 256 * MiB

LOADS = {
    "write-4k-d1": Load("randwrite", BLOCK, 1),
    "write-4k-d32": Load("randwrite", BLOCK, 32),
    "write-flush": Load("randflushedwrite", BLOCK, 1),
    "write-1m": Load("write", MiB, 4),
    "read-4k-d1": Load("randread", BLOCK, 1),
    "read-4k-d32": Load("randread", BLOCK, 32),
    "read-1m": Load("read", MiB, 4),
}

Measure = Callable[[float], tuple[float, float]]  # seconds -> requests, and requests a second


@dataclass
class Setting:
    stack: ExitStack
    options: argparse.Namespace
    directory: str

    def hosts(self, *others: str) -> list[Host]:
        """One for each build, and OTHERS with the present one."""
        plugins = {"dmio": self.options.plugin, "before": self.options.before}
        plugins |= dict.fromkeys(others, self.options.plugin)
        return [Host(self.stack, name, plugin, self.directory)
                for name, plugin in plugins.items() if plugin]

    def files(self, peer: str, size: int, number: int = 2) -> list[str]:
        paths = [f"{self.directory}/{peer.replace(' ', '-')}-{n}.img" for n in range(number)]
        for path in paths:
            with open(path, "wb") as file:
                file.truncate(size)
        return paths

    def serve(self, name: str, command: Callable[[str], list[str]]) -> Server:
        return serve(self.stack, name, command, self.directory)

    def fill(self, servers: list[Server], size: int) -> list[Server]:
        for server in servers:
            measure(server, Load("write", MiB, 4, requests=size // MiB), 0, self.directory)
        return servers


@contextmanager
def loop_device(path: str) -> Iterator[str]:
    device = None
    try:
        with held():
            device = mounts.run("losetup", "--find", "--show", "--direct-io=on", path).strip()
        yield device
    finally:
        with held():
            if device is not None:
                mounts.run("losetup", "--detach", device)


def flags_of(host: Host) -> list[str]:
    return ["--no-integrity"] if host.name == "no checksums" else []


def on_files(size: int, s: Setting) -> list[Server]:
    return [*(host.create("m", *flags_of(host), *s.files(host.name, size))
              for host in s.hosts("no checksums")),
            s.serve("floor", lambda socket: cases.floor(None, socket, s.files("floor", size))),
            s.serve("quorum", lambda socket: cases.quorum(cases.IN_FILE)(
                None, socket, s.files("quorum", size)))]


def on_filled_files(s: Setting) -> list[Server]:
    return s.fill(on_files(FILLED, s), FILLED)


def on_direct_files(s: Setting) -> list[Server]:
    floor = [helpers.path["floor-direct"], *s.files("floor", FILLED)]
    return s.fill([*(host.create("m", *flags_of(host),
                                 *map(cases.direct, s.files(host.name, FILLED)))
                     for host in s.hosts("no checksums")),
                   s.serve("floor", lambda socket: cases.nbdkit(socket) + floor)], FILLED)


def on_disks(s: Setting) -> list[Server]:
    def disks(peer: str, size: int) -> list[str]:
        return [s.stack.enter_context(loop_device(path)) for path in s.files(peer, size)]

    mounts.check_possible({})
    size = FILLED
    floor = [helpers.path["floor-direct"], *disks("floor", size)]
    return s.fill([*(host.create("m", f"--size={size}", *flags_of(host), *disks(host.name, GiB))
                     for host in s.hosts("no checksums")),
                   s.serve("floor", lambda socket: cases.nbdkit(socket) + floor)], size)


def quorum_with_tls(s: Setting, name: str, key: Path, size: int) -> Server:
    """Over three file servers of nbdkit with one thread each, which is their quicker setting."""
    ports = []
    for path in s.files(name, size, 3):
        home = Path(path).with_suffix("")
        home.mkdir()
        ports.append(serve_machine(s.stack, home, "-t", "1", "--tls=require",
                                   f"--tls-psk={key}", "file", path).socket)
    shutil.copy(key, Path(s.directory, "keys.psk"))
    user = key.read_text().partition(":")[0]
    command = cases.quorum(
        ["driver=nbd", "server.type=inet", f"server.host={HOST}", "server.port=%s",
         "tls-creds=tls"],
        "--object", f"tls-creds-psk,id=tls,endpoint=client,dir={s.directory},username={user}")
    return s.serve(name, lambda socket: command(None, socket, ports))


def on_machines(s: Setting) -> list[Server]:
    hosts, size = s.hosts(), 4 * GiB
    return [*(host.create_on(host.start_machines(3), "m", f"--size={size}") for host in hosts),
            quorum_with_tls(s, "quorum", hosts[0].key, size)]


def attached(s: Setting) -> list[Server]:
    """The floor is nbdfuse and a loop device straight before a server like that of dmio."""
    mounts.check_possible({})
    servers, size = [], FILLED
    for host in s.hosts("floor"):
        server, = s.fill([host.create("m", *s.files(host.name, size))], size)
        device = (s.stack.enter_context(mounts.as_device(server, s.directory))
                  if host.name == "floor" else host.attach("m"))
        servers.append(server._replace(socket=device))
    return servers


def compare(name: str, measures: dict[str, Measure], comparisons: list[Comparison], s: Setting,
            table: Table) -> None:
    def rate(peer: str) -> float:
        progress(f"{name} {peer}")
        return measures[peer](s.options.seconds)[1]

    for _ in range(WARM_ROUNDS):
        for each in measures.values():
            each(WARM_SECONDS)
    rates = in_turn({peer: partial(rate, peer) for peer in measures}, comparisons, s.options,
                    STEADY)
    table.figures(name, "iops", rates, comparisons, steady=STEADY)
    print_counts({peer: count(lambda: each(COUNTED_SECONDS)[0], s.directory)
                  for peer, each in measures.items()})


def load_once(server: Server, load: Load, directory: str, seconds: float) -> tuple[float, float]:
    figures = measure(server, load, seconds, directory)
    return figures.requests, figures.iops


def run(start: Callable[[Setting], list[Server]], over: str, aims: dict[str, float | None],
        name: str, options: argparse.Namespace, table: Table) -> None:
    with private_directory(options.disk_dir) as directory, ExitStack() as stack:
        s = Setting(stack, options, directory)
        servers = start(s)
        for load in (load for load in aims if options.load in load):
            bounds = {"dmio": aims[load], "no checksums": aims[load] and 0.95}
            comparisons = [Comparison(peer.name, over, bound and at_least(bound))
                           for peer in servers if peer.name != over
                           for bound in [bounds.get(peer.name)]]
            compare(f"{name} {load}", {peer.name: partial(load_once, peer, LOADS[load], directory)
                                       for peer in servers}, comparisons, s, table)


def run_pgbench(name: str, options: argparse.Namespace, table: Table) -> None:
    """A request is a transaction."""
    mounts.check_possible(postgres.PROGRAMS)
    with private_directory(options.disk_dir) as directory, ExitStack() as stack:
        s = Setting(stack, options, directory)
        devices = {"one file": stack.enter_context(loop_device(*s.files("one file", GiB, 1)))}
        for host in s.hosts():
            host.create("m", *s.files(host.name, GiB))
            devices[host.name] = host.attach("m")
        measures = {peer: stack.enter_context(postgres.database(device, directory))
                    for peer, device in devices.items()}
        compare(name, measures, [Comparison(peer, "one file") for peer in list(devices)[1:]], s,
                table)


PARTS = [
    ("create-sparse-files", partial(run, partial(on_files, 64 * GiB), "floor", {
        "write-4k-d1": 0.8, "write-4k-d32": 0.7, "write-flush": 0.8})),
    ("create-filled-files", partial(run, on_filled_files, "floor", {
        "write-1m": 0.85, "write-4k-d1": 0.8, "read-1m": 0.92, "read-4k-d32": 0.92})),
    ("create-direct-files", partial(run, on_direct_files, "floor", dict.fromkeys(
        ("write-4k-d1", "write-4k-d32", "write-1m", "read-4k-d32")))),
    ("create-labelled", partial(run, on_disks, "floor", {
        "write-4k-d1": None, "write-4k-d32": None, "write-flush": 0.7, "write-1m": None,
        "read-4k-d32": None})),
    ("create-machines", partial(run, on_machines, "quorum", {
        "write-4k-d1": 1.0, "write-4k-d32": 1.5, "write-flush": 0.85, "write-1m": 1.2})),
    ("create-attached", partial(run, attached, "floor", dict.fromkeys(
        ("read-4k-d1", "write-4k-d1", "read-4k-d32", "write-4k-d32", "read-1m", "write-1m"), 1.0))),
    ("create-pgbench", run_pgbench),
]
