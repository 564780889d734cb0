# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""A server of the mirror, with one client and dmioctl, in the current directory."""

import ctypes
import json
import os
import re
import select
import signal
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import nbd

from rot_model import Violation

PATIENCE = 120  # seconds
PR_SET_CHILD_SUBREAPER = 36

# The messages of the event data-unverified (E8).
REPORT = re.compile(r"(\d+) bytes (?:at offset (\d+) do not match their checksums"
                    r"|between offsets (\d+) and (\d+) are also used without)")


@dataclass(frozen=True)
class Programs:
    nbdkit: Sequence[str]
    plugin: str
    dmioctl: Sequence[str]
    log: Path  # of what is done, and of what all servers say
    memory: Path = Path()  # a directory on a tmpfs, for journals

    @property
    def leg_plugin(self) -> str:
        return os.path.join(os.path.dirname(self.plugin), "nbdkit-dmio-leg-plugin.so")


class Refused(Violation):
    """A start or a command was."""


def adopt_orphans() -> None:
    """So the servers that dmioctl starts are children of this process, too."""
    if ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) != 0:
        raise OSError("prctl: PR_SET_CHILD_SUBREAPER")


def reap(pid: int) -> int:
    """Returns the exit status of that child."""
    with open(os.pidfd_open(pid), "rb") as process:
        if not select.select([process], [], [], PATIENCE)[0]:
            raise Violation("the server does not end")
    return os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1])


class Server:
    def __init__(self, programs: Programs) -> None:
        self.programs = programs
        self.pid: int | None = None
        self.socket, self.control_socket = "nbd.sock", "control.sock"
        self.client = nbd.NBD()
        self.heard = 0  # bytes of the log
        self.said_from = 0  # where this server begins there
        self.reports = 0  # by this server

    def begin(self) -> None:
        self.said_from = self.programs.log.stat().st_size
        self.reports = 0

    def start(self, arguments: Sequence[str]) -> None:
        """By a command line."""
        Path(self.socket).unlink(missing_ok=True)
        self.begin()
        command = [*self.programs.nbdkit, "-f", "--exit-with-parent", "-U", self.socket,
                   self.programs.plugin, "control=" + self.control_socket, *arguments]
        with self.programs.log.open("ab") as log:
            self.pid = os.posix_spawnp(command[0], command, os.environ, file_actions=[
                (os.POSIX_SPAWN_DUP2, log.fileno(), fd) for fd in (1, 2)])
        end = time.monotonic() + PATIENCE
        while not self.connect():
            if os.waitpid(self.pid, os.WNOHANG)[0] != 0:
                self.pid = None
                said = self.programs.log.read_bytes()[self.said_from:].decode(errors="replace")
                raise Refused("the server does not start: " + said)
            if time.monotonic() > end:
                raise Violation("the server does not listen")
            time.sleep(0.005)

    def start_named(self, host: str, *arguments: str) -> None:
        """By that command of dmioctl, which starts the mirror "vol" on that host."""
        messages = Path(host, "var/lib/dmio/vol.messages")
        if not messages.exists():
            messages.parent.mkdir(parents=True, exist_ok=True)
            messages.symlink_to(self.programs.log)
            (self.programs.memory / host).mkdir()
            Path(host, "run").symlink_to(self.programs.memory / host)
        self.begin()
        self.named(host, *arguments)
        self.pid = int(Path(host, "run/dmio/vol/pid").read_text())
        self.socket = host + "/run/dmio/vol.sock"
        self.control_socket = host + "/run/dmio/vol/control"
        if not self.connect():
            raise Violation("the server does not listen")

    def connect(self) -> bool:
        with socket.socket(socket.AF_UNIX) as connection:
            if connection.connect_ex(self.socket) != 0:
                return False
            self.client = nbd.NBD()
            try:
                self.client.connect_socket(connection.detach())
            except nbd.Error:
                return False
        return True

    def abandon(self) -> int:
        """Returns its process, for reap."""
        assert self.pid is not None
        pid, self.pid = self.pid, None
        return pid

    def stop(self) -> None:
        self.client.shutdown()
        pid = self.abandon()
        os.kill(pid, signal.SIGTERM)
        if (status := reap(pid)) != 0:
            raise Violation(f"the server ends with status {status}")

    def kill(self) -> None:
        if self.pid is not None:
            os.kill(self.pid, signal.SIGKILL)
            reap(self.abandon())

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """The server sees what is done to its legs meanwhile as one instant."""
        if self.pid is None:
            yield
            return
        os.kill(self.pid, signal.SIGSTOP)
        try:
            if os.waitid(os.P_PID, self.pid,
                         os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code != os.CLD_STOPPED:
                raise Violation("the server has died")
            yield
        finally:
            os.kill(self.pid, signal.SIGCONT)

    def new_reports(self) -> Iterator[tuple[int, int]]:
        """The first byte and the end of each place that a server has reported as unverified."""
        with self.programs.log.open("rb") as log:
            log.seek(self.heard)
            for line in log:
                if not line.endswith(b"\n"):
                    return
                if match := REPORT.search(line.decode(errors="replace")):
                    length, offset, first, end = (int(each or 0) for each in match.groups())
                    self.reports += self.heard >= self.said_from
                    yield (first, end) if end else (offset, offset + length)
                self.heard += len(line)

    def run(self, arguments: Sequence[str], statuses: Sequence[int], **more: str) -> str:
        run = subprocess.run([*self.programs.dmioctl, *arguments], stdin=subprocess.DEVNULL,
                             env=os.environ | more, capture_output=True, text=True,
                             timeout=PATIENCE + 10)
        if run.returncode not in statuses:
            raise Refused(f"dmioctl {' '.join(arguments)}: {run.stdout}{run.stderr}")
        return run.stdout

    def named(self, host: str, *arguments: str) -> None:
        self.run(arguments, (0,), DMIO_ROOT=os.path.abspath(host))

    def control(self, *arguments: str, statuses: Sequence[int] = (0,)) -> str:
        return self.run(["-s", self.control_socket, *arguments], statuses)

    def status(self) -> dict[str, Any]:
        status: dict[str, Any] = json.loads(self.control("status", "--json"))
        return status
