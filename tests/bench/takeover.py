# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What a takeover costs the machines, in bytes (E9).

'dmioctl create' makes a volume on three leg servers.  After a minute of random 4 KiB writes at
2,000 a second, never flushed, its server gets SIGKILL, and another host takes over.  Then the same
again, but one leg server is killed, too.  It misses ten more seconds of writes, and is started
again.  Its page cache outlives it, but the mirror cannot know that.

The kernel counts what each leg server reads and writes, log and checksums included, from the crash
until 'dmioctl wait' succeeds.  The ten seconds of writes are left out.  After each crash the legs
must be identical, and have every write that was acknowledged.  Only timeout= is not the default.
"""

import ctypes
import errno
import json
import os
import random
import re
import select
import signal
import struct
import subprocess
import time
from argparse import Namespace
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

from recovery import GiB, TiB
from report import Table, progress
from rounds import Aim, Comparison, at_least, at_most
from servers import (BLOCK, SERVER_TIMEOUT, Failure, MiB, Server, check_space, held,
                     private_directory, serve, uri)
from sparse import kill

try:
    import nbd
except ImportError:             # the other cases do without it
    nbd = None

MACHINES = "north", "south", "west"
RATE, DEPTH = 2000, 32
LOAD_SECONDS, AWAY_SECONDS = 60, 10
MOST_WRITTEN, MOST_READ = 16, 1024  # MiB
TIMEOUT = 3600
LEG_TIMEOUT = 120               # the three machines flush to one disk


@dataclass
class Cost:
    """MiB for each machine."""
    written: dict[str, float] = field(default_factory=lambda: dict.fromkeys(MACHINES, 0.0))
    read: dict[str, float] = field(default_factory=lambda: dict.fromkeys(MACHINES, 0.0))
    seconds: float = 0


class Cluster:
    def __init__(self, stack: ExitStack, plugin: str, directory: str) -> None:
        self.stack, self.plugins, self.directory = stack, Path(plugin).parent, directory
        self.hosts = 0
        self.server = -1        # a pidfd
        self.machines: dict[str, Server] = {}
        for name in MACHINES:
            os.mkdir(os.path.join(directory, name))
            self.boot(name)
        stack.callback(self.kill_server)

    def boot(self, name: str) -> None:
        plugin = str(self.plugins / "nbdkit-dmio-leg-plugin.so")
        server = serve(self.stack, name, lambda socket: [
            "nbdkit", "-f", "--exit-with-parent", "-U", socket, plugin, "dir=" + name],
            self.directory, export="@list")
        self.machines[name] = server
        self.stack.callback(kill, server)

    @property
    def root(self) -> Path:
        return Path(self.directory, f"host{self.hosts}")

    @property
    def socket(self) -> str:
        return str(self.root / "run/dmio/vol.sock")

    def leg(self, name: str) -> str:
        return os.path.join(self.directory, name, "vol/leg.img")

    def dmioctl(self, *arguments: str) -> str:
        run = subprocess.run([str(self.plugins.parent / "dmioctl"), *arguments], text=True,
                             env=os.environ | {"DMIO_ROOT": str(self.root)}, capture_output=True,
                             stdin=subprocess.DEVNULL, timeout=TIMEOUT + 10)
        if run.returncode != 0:
            raise Failure(f"dmioctl {' '.join(arguments)}: {run.stderr.strip()}")
        return run.stdout

    def start(self, *command: str) -> None:
        config = self.root / "etc/dmio/vol.conf"
        if config.exists():
            config.write_text(re.sub(r"(?m)^timeout=.*", f"timeout={LEG_TIMEOUT}",
                                     config.read_text()))
        with held():
            self.dmioctl(*command)
            self.server = os.pidfd_open(int((self.root / "run/dmio/vol/pid").read_text()))

    def kill_server(self) -> None:
        if self.server != -1:
            with suppress(ProcessLookupError):
                signal.pidfd_send_signal(self.server, signal.SIGKILL)
            select.select([self.server], [], [], SERVER_TIMEOUT)
            os.close(self.server)
            self.server = -1

    def take_over(self) -> None:
        self.hosts += 1
        self.dmioctl("import", uri(self.machines["west"].socket))
        self.start("start", "vol", "--takeover")

    def wait(self) -> None:
        self.dmioctl("wait", "--timeout", str(TIMEOUT))

    def status(self, field: str) -> int:
        return int(json.loads(self.dmioctl("-m", "vol", "status", "--json"))[field])

    def check_undisturbed(self) -> None:
        """Or the figures would be those of another fault."""
        said = (self.root / "var/lib/dmio/vol.messages").read_text(errors="replace")
        if "does not answer" in said:
            raise Failure("a leg server has timed out; name a quicker disk by --disk-dir")

    def wait_until_reconciled(self) -> None:
        deadline = time.monotonic() + TIMEOUT
        while self.status("to_reconcile"):
            if time.monotonic() > deadline:
                raise Failure("the legs that are there do not become equal")
            time.sleep(0.5)

    def counters(self) -> Iterator[tuple[str, int, dict[str, int]]]:
        for name, server in self.machines.items():
            if server.process.poll() is None:
                lines = Path(f"/proc/{server.process.pid}/io").read_text().splitlines()
                yield name, server.process.pid, {key: int(value) for key, value in
                                                 (line.split(": ") for line in lines)}

    @contextmanager
    def counting(self, cost: Cost) -> Iterator[None]:
        """Read is what system calls have got, or what the disk has given if that is more."""
        begin, before = time.monotonic(), {pid: counts for _, pid, counts in self.counters()}
        yield
        cost.seconds += time.monotonic() - begin
        for name, pid, counts in self.counters():
            more = {key: value - before.get(pid, {}).get(key, 0) for key, value in counts.items()}
            cost.written[name] += more["wchar"] / MiB
            cost.read[name] += max(more["rchar"], more["read_bytes"]) / MiB


class Writer:
    """Each block is written at most once, so what it has to hold is known."""

    def __init__(self, size: int) -> None:
        self.random = random.Random(size)
        self.size = size
        self.sent: set[int] = set()
        self.acknowledged: list[int] = []
        self.error = 0

    @staticmethod
    def data(offset: int) -> bytes:
        return struct.pack("<8sQ", b"takeover", offset) * (BLOCK // 16)

    def on_answer(self, offset: int, error: ctypes.c_int) -> int:
        if error.value == 0:
            self.acknowledged.append(offset)
        self.error = self.error or error.value
        return 1

    def send(self, handle: "nbd.NBD") -> None:
        while (offset := self.random.randrange(0, self.size, BLOCK)) in self.sent:
            pass
        self.sent.add(offset)
        handle.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(self.data(offset))), offset,
                          partial(self.on_answer, offset))

    @contextmanager
    def writing(self, socket: str, seconds: float) -> Iterator[tuple["nbd.NBD", float]]:
        """Yields when so many writes are sent, with their rate.  The last ones are in flight."""
        handle = nbd.NBD()
        handle.connect_unix(socket)
        handle.pread(BLOCK, 0)
        self.error = 0
        begin, count, total = time.monotonic(), 0, round(seconds * RATE)
        while count < total:
            elapsed = time.monotonic() - begin
            if self.error or elapsed > TIMEOUT:
                raise Failure("a write fails: " + os.strerror(self.error or errno.ETIMEDOUT))
            with held():        # an exit in a callback of libnbd would clean nothing up
                if count < elapsed * RATE and handle.aio_in_flight() < DEPTH:
                    self.send(handle)
                    count += 1
                else:
                    handle.poll(1)
        yield handle, total / (time.monotonic() - begin)


def extents(fd: int) -> Iterator[tuple[int, int]]:
    """Offset and length of its data, in pieces."""
    end = 0
    while True:
        try:
            begin = os.lseek(fd, end, os.SEEK_DATA)
        except OSError as error:
            if error.errno == errno.ENXIO:
                return
            raise
        end = os.lseek(fd, begin, os.SEEK_HOLE)
        yield from ((at, min(MiB, end - at)) for at in range(begin, end, MiB))


@contextmanager
def opened(paths: Iterable[str]) -> Iterator[list[int]]:
    with ExitStack() as stack:
        yield [stack.enter_context(open(path, "rb")).fileno() for path in paths]


def check_legs(cluster: Cluster, writer: Writer) -> None:
    with opened(map(cluster.leg, MACHINES)) as fds:
        for at, length in sorted({extent for fd in fds for extent in extents(fd)}):
            first, *others = (os.pread(fd, length, at) for fd in fds)
            if any(other != first for other in others):
                raise Failure(f"the legs differ in the {length} bytes at {at}")
        for at in writer.acknowledged:
            if os.pread(fds[0], BLOCK, at) != writer.data(at):
                raise Failure(f"the acknowledged write at {at} is lost")


def lacking(cluster: Cluster, writer: Writer) -> float:
    """MiB in which north differs from south: in its leg, and in its log and checksums."""
    legs = [cluster.leg(name) for name in MACHINES[:2]]
    with opened(legs) as (north, south):
        blocks = sum(os.pread(north, BLOCK, at) != os.pread(south, BLOCK, at) for at in writer.sent)
    with opened(str(Path(leg).with_name("log.img")) for leg in legs) as (north, south):
        blocks += sum(os.pread(north, BLOCK, at) != os.pread(south, BLOCK, at)
                      for first, length in extents(south)
                      for at in range(first, first + length, BLOCK))
    return blocks * BLOCK / MiB


def show(table: Table, name: str, unit: str, values: dict[str, float], aim: Aim | None) -> None:
    table.figures(name, unit, {key: [value] for key, value in values.items()},
                  [Comparison(key, aim=aim) for key in values], exact=True)


def show_cost(table: Table, name: str, rate: float, cost: Cost, up: Iterable[str],
              most_read: Aim | None) -> None:
    show(table, name + ", writes before", "iops", {"client": rate}, at_least(0.95 * RATE))
    show(table, name + ", until in sync", "seconds", {"dmio": cost.seconds}, None)
    show(table, name + ", written", "peak", {m: cost.written[m] for m in up}, at_most(MOST_WRITTEN))
    show(table, name + ", read", "peak", {m: cost.read[m] for m in up}, most_read)


def lose_server(cluster: Cluster, writer: Writer, name: str, scale: int, table: Table) -> None:
    cost = Cost()
    with writer.writing(cluster.socket, LOAD_SECONDS / scale) as (_, rate):
        cluster.kill_server()
    cluster.check_undisturbed()
    with cluster.counting(cost):
        cluster.take_over()
        cluster.wait()
    show_cost(table, name, rate, cost, MACHINES, at_most(MOST_READ / scale))
    show(table, name + ", of that to legs", "peak", {"all": cluster.status("written") / MiB}, None)
    check_legs(cluster, writer)


def lose_machine(cluster: Cluster, writer: Writer, name: str, scale: int, integrity: bool,
                 table: Table) -> None:
    cost = Cost()
    with writer.writing(cluster.socket, LOAD_SECONDS / scale) as (_, rate):
        kill(cluster.machines["north"])
        cluster.kill_server()
    cluster.check_undisturbed()
    with cluster.counting(cost):
        cluster.take_over()
        cluster.wait_until_reconciled()
    with writer.writing(cluster.socket, AWAY_SECONDS / scale) as (handle, _):
        while handle.aio_in_flight():
            with held():
                handle.poll(100)
        handle.flush()
        handle.shutdown()
    lacks, copied = lacking(cluster, writer), cluster.status("written")
    with cluster.counting(cost):
        cluster.boot("north")
        cluster.wait()
    # Without checksums, only another leg can tell what north should have.
    show_cost(table, name, rate, cost, MACHINES[1:],
              at_most(MOST_READ / scale) if integrity else None)
    show(table, name + ", north", "peak",
         {"lacks": lacks, "written": cost.written["north"],
          "of that to its leg": (cluster.status("written") - copied) / MiB,
          "read": cost.read["north"]}, None)
    show(table, name + ", north", "number", {"written / lacks": cost.written["north"] / lacks},
         at_most(2))
    check_legs(cluster, writer)


def create(cluster: Cluster, size: int, filled: bool, integrity: bool) -> None:
    """Afterwards nothing is dirty."""
    cluster.start("create", "vol", "--size", str(size), *([] if integrity else ["--no-integrity"]),
                  *(uri(server.socket) for server in cluster.machines.values()))
    if filled:
        subprocess.run(["nbdcopy", "--flush", "--", "[", "nbdkit", "--exit-with-parent", "pattern",
                        str(size), "]", uri(cluster.socket)], check=True, timeout=TIMEOUT)
    cluster.wait()
    cluster.dmioctl("stop", "vol")
    cluster.kill_server()
    cluster.start("start", "vol")
    cluster.wait()


def run(size: int, filled: bool, integrity: bool, name: str, options: Namespace,
        table: Table) -> None:
    if nbd is None:
        raise Failure("it needs Python's module nbd (package python3-libnbd)")
    size = size // options.shrink // MiB * MiB
    check_space(options.disk_dir, len(MACHINES) * (size * filled + 3 * GiB // options.shrink), name)
    progress(name)
    with private_directory(options.disk_dir) as directory, ExitStack() as stack:
        cluster, writer = Cluster(stack, options.plugin, directory), Writer(size)
        create(cluster, size, filled, integrity)
        try:
            lose_server(cluster, writer, name + ", server dead", options.shrink, table)
            lose_machine(cluster, writer, name + ", machine dead", options.shrink, integrity, table)
        except nbd.Error as error:
            raise Failure(str(error)) from error


PARTS = [("takeover-filled", partial(run, 8 * GiB, True, True)),
         ("takeover-thin", partial(run, TiB, False, True)),
         ("takeover-no-integrity", partial(run, 8 * GiB, True, False))]
