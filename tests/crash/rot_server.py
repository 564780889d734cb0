# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""A server of the mirror, with one client and dmioctl, in the current directory."""

import json
import os
import signal
import socket
import subprocess
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import nbd

from rot_model import Violation

PATIENCE = 120  # seconds


class Refused(Violation):
    """A start or a command was."""


class Server:
    def __init__(self, nbdkit: Sequence[str], plugin: str, dmioctl: Sequence[str],
                 log: Path) -> None:
        self.command = [*nbdkit, "-f", "--exit-with-parent", "-U", "nbd.sock", plugin,
                        "control=control.sock"]
        self.dmioctl = [*dmioctl, "-s", "control.sock"]
        self.log = log
        self.process: subprocess.Popen[bytes] | None = None
        self.client = nbd.NBD()

    def start(self, arguments: Sequence[str]) -> None:
        Path("nbd.sock").unlink(missing_ok=True)
        with self.log.open("ab") as log:
            begin = log.tell()
            self.process = subprocess.Popen([*self.command, *arguments], stdin=subprocess.DEVNULL,
                                            stdout=log, stderr=log)
        end = time.monotonic() + PATIENCE
        while not self.connect():
            if self.process.poll() is not None:
                self.process = None
                said = self.log.read_bytes()[begin:].decode(errors="replace")
                raise Refused("the server does not start: " + said)
            if time.monotonic() > end:
                raise Violation("the server does not listen")
            time.sleep(0.005)

    def connect(self) -> bool:
        with socket.socket(socket.AF_UNIX) as connection:
            if connection.connect_ex("nbd.sock") != 0:
                return False
            self.client = nbd.NBD()
            try:
                self.client.connect_socket(connection.detach())
            except nbd.Error:
                return False
        return True

    def stop(self) -> None:
        assert self.process is not None
        self.client.shutdown()
        self.process.terminate()
        status = self.process.wait(PATIENCE)
        self.process = None
        if status != 0:
            raise Violation(f"the server ends with status {status}")

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait(PATIENCE)
            self.process = None

    @contextmanager
    def frozen(self) -> Iterator[None]:
        """The server sees what is done to its files meanwhile as one instant."""
        if self.process is None:
            yield
            return
        self.process.send_signal(signal.SIGSTOP)
        try:
            if self.process.returncode is not None or os.waitid(
                    os.P_PID, self.process.pid,
                    os.WSTOPPED | os.WEXITED | os.WNOWAIT).si_code != os.CLD_STOPPED:
                raise Violation("the server has died")
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def control(self, *arguments: str, statuses: Sequence[int] = (0,)) -> str:
        run = subprocess.run([*self.dmioctl, *arguments], stdin=subprocess.DEVNULL,
                             capture_output=True, text=True, timeout=PATIENCE + 10)
        if run.returncode not in statuses:
            raise Refused(f"dmioctl {' '.join(arguments)}: {run.stdout}{run.stderr}")
        return run.stdout

    def status(self) -> dict[str, Any]:
        status: dict[str, Any] = json.loads(self.control("status", "--json"))
        return status
