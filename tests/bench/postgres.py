# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""PostgreSQL on ext4 on a block device, and pgbench's default transactions against it."""

import os
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager

import mounts
from servers import held

PROGRAMS = {"pgbench": "postgresql", "pg_config": "postgresql", "mkfs.ext4": "e2fsprogs"}
SCALE, CLIENTS = 8, 4
USER = "postgres"


def run_program(program: str, *arguments: str) -> str:
    path = os.path.join(mounts.run("pg_config", "--bindir").strip(), program)
    return mounts.run("setpriv", "--reuid", USER, "--regid", USER, "--clear-groups", "env", "-C",
                      "/", path, *arguments)


def pgbench(socket_directory: str, seconds: float) -> tuple[float, float]:
    """Returns the transactions, and those of a second.  pgbench knows only whole seconds."""
    said = run_program("pgbench", "-h", socket_directory, "-n", "-M", "prepared",
                       "-c", str(CLIENTS), "-T", str(max(round(seconds), 1)))
    return (float(re.findall(r"actually processed: (\d+)", said)[0]),
            float(re.findall(r"tps = ([\d.]+)", said)[0]))


@contextmanager
def database(device: str, directory: str) -> Iterator[Callable[[float], tuple[float, float]]]:
    """It listens only on a Unix socket in a directory of its own."""
    parent = tempfile.mkdtemp(dir=directory)
    for path in directory, parent:
        os.chmod(path, 0o711)
    mounts.run("mkfs.ext4", "-q", "-E", "lazy_itable_init=0,lazy_journal_init=0", device)
    with mounts.mounted(device, "defaults", parent) as point:
        data = os.path.join(point, "data")
        shutil.chown(point, USER)
        run_program("initdb", "--no-sync", data)
        with held():
            run_program("pg_ctl", "start", "-D", data, "-l", data + "/log", "-o",
                        f"-c listen_addresses= -k {data}")
        try:
            run_program("pgbench", "-h", data, "-i", "-s", str(SCALE))
            yield lambda seconds: pgbench(data, seconds)
        finally:
            with held():
                run_program("pg_ctl", "stop", "-D", data, "-m", "immediate")
