# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""Mirrors as a user gets them: made by 'dmioctl create', below a private DMIO_ROOT."""

import os
import re
import socket
import time
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

from helpers import HERE
from mounts import run
from servers import SERVER_TIMEOUT, Server, check_alive, child, held, server_failure

HOST = "127.0.0.1"
LEG_UNIT = Path(HERE, "../../examples/systemd/dmio-leg.service")


class Daemon:
    """What servers.py needs of a process that is not a child."""

    def __init__(self, pid: int) -> None:
        self.pid = pid

    def poll(self) -> int | None:
        return None if os.path.exists(f"/proc/{self.pid}") else 1


def free_port() -> str:
    with socket.socket() as s:
        s.bind((HOST, 0))
        return str(s.getsockname()[1])


def choose_ciphers(path: Path) -> str:
    """As dmio-leg.service does.  Returns the setting for the environment."""
    script = re.findall(r"(?m)^ExecStartPre=/bin/sh -c '(.*)'", LEG_UNIT.read_text())[0]
    run("sh", "-c", script.replace("$$", "$").replace("/run/dmio-leg/gnutls.config", '"$0"'),
        str(path))
    return f"GNUTLS_SYSTEM_PRIORITY_FILE={path}"


def serve_machine(stack: ExitStack, home: Path, *arguments: str) -> Server:
    """An nbdkit on TCP, with the ciphers of dmio-leg.service.  The result's socket is its port."""
    port, pid_file, said = free_port(), home.with_suffix(".pid"), home.with_suffix(".log")
    argv = ["env", choose_ciphers(home.with_suffix(".ciphers")),
            "nbdkit", "-f", "--exit-with-parent", "-P", str(pid_file), "-i", HOST, "-p", port,
            *arguments]
    with said.open("wb") as log:
        process = stack.enter_context(child(argv, home, stdout=log, stderr=log))
    server = Server(home.name, process, port, said, ())
    deadline = time.monotonic() + SERVER_TIMEOUT
    while not pid_file.exists():
        check_alive(server)
        if time.monotonic() > deadline:
            raise server_failure(server, "does not start")
        time.sleep(0.01)
    return server


class Host:
    """The dmioctl of one build, with its mirrors.  STACK ends all that it starts."""

    def __init__(self, stack: ExitStack, name: str, plugin: str, directory: str) -> None:
        self.stack, self.name = stack, name
        self.plugins = Path(plugin).parent
        self.root = Path(directory, name.replace(" ", "-"))
        self.key = self.root / "etc/dmio/key.psk"
        self.root.mkdir()
        (self.root / "run").symlink_to(stack.enter_context(TemporaryDirectory(dir="/dev/shm")))

    def dmioctl(self, *arguments: str) -> str:
        program = str(self.plugins.parent / "dmioctl")
        return run("env", f"DMIO_ROOT={self.root}", program, *arguments).strip()

    def create(self, mirror: str, *arguments: str) -> Server:
        with held():
            uri = self.dmioctl("create", mirror, *arguments)
            self.stack.callback(self.dmioctl, "stop", mirror)
        self.dmioctl("wait", mirror)
        pid = int((self.root / "run/dmio" / mirror / "pid").read_text())
        return Server(self.name, Daemon(pid), uri.partition("socket=")[2],
                      self.root / f"var/lib/dmio/{mirror}.messages", ())

    def attach(self, mirror: str) -> str:
        with held():
            device = self.dmioctl("attach", mirror)
            self.stack.callback(self.dmioctl, "detach", "--force", mirror)
        return device

    def start_machines(self, count: int) -> list[Server]:
        self.dmioctl("keygen")
        machines = []
        for home in (self.root / f"machine-{n}" for n in range(count)):
            home.mkdir()
            machines.append(serve_machine(
                self.stack, home, "--tls=require", f"--tls-psk={self.key}",
                str(self.plugins / "nbdkit-dmio-leg-plugin.so"), "dir=."))
        return machines

    def create_on(self, machines: list[Server], mirror: str, *arguments: str) -> Server:
        return self.create(mirror, *arguments, *(f"nbds://{HOST}:{m.socket}" for m in machines))
