# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What snapshots and a history of backups cost, on XFS with a filled, fragmented volume."""

import argparse
import json
import os
import random
import shutil
import signal
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from functools import partial
from pathlib import Path

import mounts
from named import Host
from report import Table, progress
from rounds import Comparison, at_least, at_most
from servers import MiB, Server, check_space, child, private_directory, uri

VOLUME = 8192 * MiB
FRAGMENT = 64 * 1024
BACKUPS = 30
ALONE_SECONDS = 10
AREAS = {"within 64 MiB": 64 * MiB, "all over": VOLUME}


def fio(server: Server, *arguments: str) -> list[str]:
    return ["fio", "--name=load", "--ioengine=nbd", f"--uri={uri(server.socket)}",
            "--rw=randwrite", "--randrepeat=0", "--output-format=json", *arguments]


def fragment(path: str) -> str:
    offsets = list(range(0, VOLUME, FRAGMENT))
    random.Random(1).shuffle(offsets)
    with open(path, "wb") as file:
        for offset in offsets:
            os.posix_fallocate(file.fileno(), offset, FRAGMENT)
    return path


def used(point: str) -> float:
    mounts.run("sync", "--file-system", point)
    return shutil.disk_usage(point).used / MiB


def write_during(action: Callable[[], object], server: Server, area: int,
                 directory: str) -> tuple[float, float]:
    """Returns the writes in a second, and the ms of the longest."""
    argv = fio(server, "--bs=4k", f"--size={area}", "--time_based", "--runtime=1h", "--ramp_time=1")
    with child(argv, directory, stdout=subprocess.PIPE, text=True) as process:
        time.sleep(1.5)
        action()
        process.send_signal(signal.SIGINT)
        said = process.communicate(timeout=mounts.TIMEOUT)[0]
    writes = json.loads(said[said.index("{"):])["jobs"][0]["write"]
    return writes["iops"], writes["lat_ns"]["max"] / 1e6


def snapshots(name: str, host: Host, server: Server, point: str, table: Table) -> None:
    create = partial(host.dmioctl, "snapshot", "create", "s")
    before = used(point)
    create()
    table.figures(f"{name} room", "mib",
                  {"snapshot": [used(point) - before], "volume": [VOLUME / MiB]},
                  [Comparison("snapshot", "volume", at_most(0.01))], True)
    for where, area in AREAS.items():
        host.dmioctl("snapshot", "delete", "s")
        figures = {}
        for peer, action in ("alone", partial(time.sleep, ALONE_SECONDS)), ("snapshot", create):
            used(point)
            figures[peer] = write_during(action, server, area, point)
        table.figures(f"{name} writes {where}", "iops",
                      {peer: [each[0]] for peer, each in figures.items()},
                      [Comparison("snapshot", "alone", at_least(0.7))], True)
        table.figures(f"{name} longest write {where}", "latency",
                      {peer: [each[1]] for peer, each in figures.items()},
                      [Comparison("snapshot", None, at_most(100))], True)
    host.dmioctl("snapshot", "delete", "s")


def backups(name: str, host: Host, server: Server, point: str, table: Table) -> None:
    before = used(point)
    for number in range(BACKUPS):
        progress(f"{name}: backup {number + 1}")
        mounts.run(*fio(server, f"--bs={FRAGMENT}", f"--io_size={VOLUME // 100}",
                        "--refill_buffers"))
        host.dmioctl("backup", "--keep", str(BACKUPS), f"{point}/backup.img")
    table.figures(f"{name} {BACKUPS} backups", "mib",
                  {"backups": [used(point) - before], "volume": [VOLUME / MiB]},
                  [Comparison("backups", "volume", at_most(1.5))], True)


def new_xfs(stack: ExitStack, home: Path, size: int) -> str:
    home.mkdir()
    with (home / "disk").open("wb") as disk:
        disk.truncate(size)
    mounts.run("mkfs.xfs", "-q", disk.name)
    point = stack.enter_context(mounts.mounted(disk.name, "loop", str(home)))
    mounts.run("losetup", "--direct-io=on", mounts.run("findmnt", "-no", "SOURCE", point).strip())
    return point


def run(name: str, options: argparse.Namespace, table: Table) -> None:
    mounts.check_possible({"fio": "fio", "mkfs.xfs": "xfsprogs"})
    with private_directory(options.disk_dir) as directory, ExitStack() as stack:
        check_space(directory, 6 * VOLUME, name)
        legs, target = (new_xfs(stack, Path(directory, each), 5 * VOLUME)
                        for each in ("legs", "target"))
        host = Host(stack, "dmio", options.plugin, directory)
        progress(name + ": filling")
        server = host.create("m", *(fragment(f"{legs}/{leg}.img") for leg in "ab"))
        mounts.run(*fio(server, "--bs=1m", "--iodepth=4", "--end_fsync=1"))
        snapshots(name, host, server, legs, table)
        backups(name, host, server, target, table)


PARTS = [("restore-points-disk", run)]
