# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""A server's volume as a block device, by nbdfuse and a loop device, and a mount of that.

As in servers.py, each thing belongs to a context manager that undoes it on every way out.
"""

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager

from servers import SERVER_TIMEOUT, Failure, Server, child, held, uri

TIMEOUT = 300

# With their packages in Debian.
PROGRAMS = {"nbdfuse": "libnbd-bin", "losetup": "mount", "mount": "mount", "umount": "mount"}


def check_possible(more_programs: dict[str, str]) -> None:
    missing = [] if os.geteuid() == 0 else ["root"]
    missing += [f"{device} (module {module})"
                for device, module in (("/dev/fuse", "fuse"), ("/dev/loop-control", "loop"))
                if not os.path.exists(device)]
    missing += [f"{program} (package {package})"
                for program, package in (PROGRAMS | more_programs).items()
                if shutil.which(program) is None]
    if missing:
        raise Failure("it needs " + ", ".join(missing))


def run(*argv: str) -> str:
    """Out of the reach of Ctrl-C, which could end it between doing a thing and telling of it."""
    done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=TIMEOUT, start_new_session=True, env=os.environ | {"LC_ALL": "C"})
    if done.returncode != 0:
        raise Failure(f"{' '.join(argv)}: {(done.stdout + done.stderr).strip()[-2000:]}")
    return done.stdout


def unmount(point: str, *flags: str) -> None:
    """If it is mounted.  os.path.ismount cannot tell that of a file system that has failed."""
    with held():
        found = subprocess.run(["findmnt", "--mountpoint", point], stdin=subprocess.DEVNULL,
                               capture_output=True, timeout=TIMEOUT, start_new_session=True)
        if found.returncode == 0:
            run("umount", *flags, point)


@contextmanager
def as_file(server: Server, directory: str) -> Iterator[str]:
    point, ready, log = (os.path.join(directory, name) for name in ("fuse", "fuse.pid", "fuse.log"))
    path = os.path.join(point, "volume")
    os.mkdir(point)
    # One connection, as not every server allows more.
    argv = ["nbdfuse", "-C", "1", "-P", ready, path, uri(server.socket)]
    with open(log, "w+") as said, \
            child(argv, directory, stdout=said, stderr=said, start_new_session=True) as process:
        try:
            deadline = time.monotonic() + SERVER_TIMEOUT
            while not os.path.exists(ready):
                if process.poll() is not None or time.monotonic() > deadline:
                    said.seek(0)
                    raise Failure("nbdfuse has not started: " + said.read().strip())
                time.sleep(0.01)
            yield path
        finally:
            # A loop device lets go of its file only some time after it was detached.
            unmount(point, "--lazy")


@contextmanager
def as_device(server: Server, directory: str) -> Iterator[str]:
    with as_file(server, directory) as path:
        device = None
        try:
            with held():
                device = run("losetup", "--find", "--show", "--direct-io=on", path).strip()
            yield device
        finally:
            with held():
                if device is not None:
                    run("losetup", "--detach", device)


@contextmanager
def mounted(device: str, mount_options: str, directory: str) -> Iterator[str]:
    point = os.path.join(directory, "mounted")
    os.mkdir(point)
    try:
        with held():
            run("mount", "-o", mount_options, device, point)
        yield point
    finally:
        unmount(point)
