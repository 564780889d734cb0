# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""Exceed each limit that dmio-control(7) states for clients.

control-limits.py PID CONTROL_SOCKET NBD_SOCKET DMIOCTL...

The server has two legs in sync.  Its limit of open files is changed.
"""

import json
import os
import resource
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import nbd

pid, path, nbd_path, tool = int(sys.argv[1]), sys.argv[2], sys.argv[3], sys.argv[4:]


def frame(method: str, **params: object) -> bytes:
    body = json.dumps({"jsonrpc": "2.0", "id": method, "method": method, "params": params})
    return f"Content-Length: {len(body)}\r\n\r\n{body}".encode()


class Client:
    def __init__(self, data: bytes = b"", at: str = path) -> None:
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(at)
        self.socket.settimeout(20)
        self.file = self.socket.makefile("rb")
        if data:
            self.socket.sendall(data)

    def receive(self) -> Any:
        length = int(self.file.readline().split(b":")[1])
        self.file.readline()
        return json.loads(self.file.read(length))

    def close(self) -> None:
        self.file.close()
        self.socket.close()


def dmioctl(*args: str, refusal: str | None = None) -> None:
    done = subprocess.run([*tool, "-s", path, *args], capture_output=True, text=True, timeout=20)
    assert done.returncode == (0 if refusal is None else 1), done
    assert (refusal or "") in done.stderr, done


def await_true(condition: Callable[[], bool]) -> None:
    end = time.monotonic() + 20
    while not condition():
        assert time.monotonic() < end
        time.sleep(0.01)


def descriptors() -> set[int]:
    return {int(name) for name in os.listdir(f"/proc/{pid}/fd")}


def connections() -> int:
    """Those that the server has not closed, accepted or not."""
    with open("/proc/net/unix", errors="replace") as sockets:
        return sum(line.endswith(f" {path}\n") for line in sockets) - 1


def limit_open_files(count: int) -> None:
    hard = resource.prlimit(pid, resource.RLIMIT_NOFILE)[1]
    resource.prlimit(pid, resource.RLIMIT_NOFILE, (count, hard))


@contextmanager
def scene(open_files: int) -> Iterator[list[Client]]:
    """Begins when the server has no clients.  Those in the list hang up at the end."""
    await_true(lambda: connections() == 0)
    limit_open_files(open_files)
    clients: list[Client] = []
    yield clients
    limit_open_files(1024)
    for client in clients:
        client.close()


def listen(clients: list[Client], count: int) -> None:
    """With wait, which has no answer while a leg is failed."""
    for _ in range(count):
        clients.append(Client(frame("wait") + frame("status")))
        assert clients[-1].receive()["id"] == "status"


def crowd(open_files: int, most: int, listeners: int) -> None:
    with scene(open_files) as clients:
        listen(clients, listeners)
        for command in "wait", "events":
            dmioctl(command, refusal=f"follow events or wait: the limit is {listeners};")
        silent = [Client() for _ in range(most)]
        clients += silent
        clients += [Client(b"Content-Le") for _ in range(most - listeners)]
        clients += [Client(frame("metrics") * 100) for _ in range(4)]
        assert "too many clients" in silent[0].receive()["error"]["message"]
        dmioctl("status")
        await_true(lambda: connections() <= most)
        handle = nbd.NBD()
        handle.connect_unix(nbd_path)
        handle.pwrite(b"x" * 4096, 0)
        handle.shutdown()

        dmioctl("add", "1")
        for client in clients[:listeners]:
            assert client.receive()["result"]["mirrored"]
        dmioctl("fail", "1")


def many_waits_of_one_client() -> None:
    with scene(1024) as clients:
        clients.append(Client(frame("wait") * 65 + frame("status")))
        assert "the limit is 64" in clients[0].receive()["error"]["message"]
        assert clients[0].receive()["id"] == "status"


def listeners_that_have_gone() -> None:
    """They leave their places at once, although their calls have no answer yet."""
    with scene(128) as clients:
        clients.append(Client(frame("events")))
        events = clients[0].receive()["result"]
        for _ in range(100):
            client = Client(frame("events", run=events["run"], since=events["last"]) +
                            frame("status"))
            assert "result" in client.receive()
            client.close()
        dmioctl("status")


def all_wait_for_changes() -> None:
    with scene(128) as clients, socket.socket(socket.AF_UNIX) as mute:
        mute.bind("mute.sock")
        mute.listen(64)
        leg = f"nbd+unix:///?socket={os.path.abspath('mute.sock')}"
        for _ in range(32):
            clients.append(Client(frame("add", leg=leg) + frame("status")))
            assert clients[-1].receive()["id"] == "status"
        dmioctl("status", refusal="too many clients: the limit is 32")
        mute.close()
        for client in clients:
            assert "error" in client.receive()


def no_descriptor_left() -> None:
    with scene(1024) as clients:
        while (lowest_free := min(set(range(1024)) - descriptors())) < 64:
            clients.append(Client(at=nbd_path))
            assert clients[-1].file.read(8) == b"NBDMAGIC"
        limit_open_files(lowest_free)
        clients.append(Client(frame("wait")))
        assert "too many open files" in clients[-1].receive()["error"]["message"]
        dmioctl("status")


dmioctl("fail", "x" * 60000, refusal="there is no leg")
dmioctl("fail", "x" * 70000, refusal="too long: the limit is 65536 bytes")
dmioctl("fail", "1")
crowd(open_files=1024, most=256, listeners=192)
crowd(open_files=128, most=32, listeners=24)
many_waits_of_one_client()
listeners_that_have_gone()
all_wait_for_changes()
no_descriptor_left()
