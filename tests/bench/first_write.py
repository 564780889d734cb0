# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""How long a takeover from a server that answers keeps a client waiting.

'dmioctl create' makes a volume on three leg servers with TLS, on loopback.  Two hosts take it from
each other in turn.  The time runs from the call of 'dmioctl start --takeover' until the new server
has acknowledged a write.  The client connects as soon as the socket is there, as one does that has
lost its server.  Each write is read back after the next takeover.
"""

import os
import shutil
import time
from argparse import Namespace
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from named import HOST, Daemon, Host
from recovery import TiB
from report import Table, progress
from rounds import Comparison, at_most, fixed_rounds
from servers import BLOCK, SERVER_TIMEOUT, Failure, MiB, held, private_directory

try:
    import nbd
except ImportError:             # the other cases do without it
    nbd = None

VOLUME = "vol"
ROUNDS = 15
AIM = at_most(0.3)              # seconds
POLL_SECONDS = 0.002


def socket_of(host: Host) -> Path:
    return host.root / f"run/dmio/{VOLUME}.sock"


def connect(host: Host, start: Future[str]) -> "nbd.NBD":
    """The socket refuses connections until START has made it anew."""
    deadline = time.monotonic() + SERVER_TIMEOUT
    while True:
        handle, has_ended = nbd.NBD(), start.done()
        try:
            handle.connect_unix(str(socket_of(host)))
            return handle
        except nbd.Error:
            if has_ended:
                start.result()
            if has_ended or time.monotonic() > deadline:
                raise
        time.sleep(POLL_SECONDS)


def await_end(server: Daemon) -> None:
    deadline = time.monotonic() + SERVER_TIMEOUT
    while server.poll() is None:
        if time.monotonic() > deadline:
            raise Failure("a server goes on after a takeover")
        time.sleep(POLL_SECONDS)


class Rivals:
    """Two hosts of one build that share a volume.  The first one serves it."""

    def __init__(self, stack: ExitStack, name: str, plugin: str, size: int, directory: str) -> None:
        first, second = (Host(stack, each, plugin, directory) for each in (name, name + " too"))
        machines = first.start_machines(3)
        first.create_on(machines, VOLUME, "--size", str(size))
        second.key.parent.mkdir(parents=True)
        shutil.copy(first.key, second.key)
        second.dmioctl("import", f"nbds://{HOST}:{machines[0].socket}")
        stack.callback(second.dmioctl, "stop", VOLUME)
        self.hosts = [first, second]
        self.written = bytes(BLOCK)

    def take_over(self) -> float:
        """Returns the seconds until the first write."""
        old, new = self.hosts
        self.hosts.reverse()
        progress(f"takeover by {new.name}")
        server = Daemon(int((old.root / "run/dmio" / VOLUME / "pid").read_text()))
        data = os.urandom(BLOCK)
        with held(), ThreadPoolExecutor(1) as threads:
            begin = time.monotonic()
            start = threads.submit(new.dmioctl, "start", VOLUME, "--takeover")
            handle = connect(new, start)
            handle.pwrite(data, 0)
            seconds = time.monotonic() - begin
            start.result()
        if handle.pread(BLOCK, BLOCK) != self.written:
            raise Failure("a write is lost at a takeover")
        handle.pwrite(data, BLOCK)
        handle.flush()
        handle.shutdown()
        self.written = data
        await_end(server)
        new.dmioctl("wait", VOLUME)
        return seconds


def run(size: int, name: str, options: Namespace, table: Table) -> None:
    if nbd is None:
        raise Failure("it needs Python's module nbd (package python3-libnbd)")
    plugins = {"dmio": options.plugin, "before": options.before}
    with private_directory(options.disk_dir) as directory, ExitStack() as stack:
        try:
            times = fixed_rounds({peer: Rivals(stack, peer, plugin, size, directory).take_over
                                  for peer, plugin in plugins.items() if plugin}, ROUNDS)
        except nbd.Error as error:
            raise Failure(str(error)) from error
    comparisons = [Comparison("dmio", aim=AIM)]
    if options.before:
        comparisons += [Comparison("before"), Comparison("dmio", "before")]
    table.figures(name, "seconds", times, comparisons, fixed=True)


PARTS = [("first-write-256m", partial(run, 256 * MiB)), ("first-write-1t", partial(run, TiB))]
