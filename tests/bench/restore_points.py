# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What snapshots, rollbacks and backups cost, on XFS with a filled, fragmented volume."""

import argparse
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
from typing import NamedTuple

import mounts
from named import Host
from report import Table, progress
from rounds import Comparison, at_least, at_most
from servers import MiB, Server, check_space, child, private_directory, uri

VOLUME = 8192 * MiB
FRAGMENT = 64 * 1024
BACKUPS = 30
AFTER_SECONDS = 35  # the kernel writes its cache back after 30, and only then copies shared blocks


class Setup(NamedTuple):
    host: Host
    server: Server
    size: int
    legs: str  # two mount points
    target: str


def fio(server: Server, *arguments: str) -> list[str]:
    return ["fio", "--name=load", "--ioengine=nbd", f"--uri={uri(server.socket)}",
            "--rw=randwrite", "--randrepeat=0", "--output-format=json", *arguments]


def fragment(path: str, size: int) -> str:
    offsets = list(range(0, size, FRAGMENT))
    random.Random(1).shuffle(offsets)
    with open(path, "wb") as file:
        for offset in offsets:
            os.posix_fallocate(file.fileno(), offset, FRAGMENT)
    return path


def used(point: str) -> float:
    mounts.run("sync", "--file-system", point)
    return shutil.disk_usage(point).used / MiB


def summarize(writes: list[tuple[float, float]], begin: float, end: float) -> tuple[float, float]:
    """Returns the writes in a second between these times, and the ms of the longest."""
    within = [took for ended, took in writes if ended >= begin and ended - took <= end]
    return len(within) / (end - begin), max(within) * 1e3


def write_around(action: Callable[[], object], s: Setup,
                 area: int) -> dict[str, tuple[float, float]]:
    """One load runs during the action and after it."""
    log = s.host.root / "run/writes"
    argv = fio(s.server, "--bs=4k", f"--size={area}", "--time_based", "--runtime=1h",
               f"--write_lat_log={log}", "--log_unix_epoch=1")
    with child(argv, s.legs, stdout=subprocess.DEVNULL) as process:
        time.sleep(2)
        begin = time.time()
        action()
        end = time.time()
        time.sleep(AFTER_SECONDS)
        process.send_signal(signal.SIGINT)
        process.wait(timeout=mounts.TIMEOUT)
    path = Path(f"{log}_lat.1.log")
    rows = (line.split(",") for line in path.read_text().splitlines())
    writes = [(int(row[0]) / 1e3, int(row[1]) / 1e9) for row in rows]
    path.unlink()
    progress(f"the snapshot has taken {end - begin:.1f} s")
    return {"during": summarize(writes, begin, end),
            "after": summarize(writes, end, end + AFTER_SECONDS),
            "first 5 s after": summarize(writes, end, end + 5)}


def create_snapshot(host: Host) -> None:
    """Under load this takes longer than Host.dmioctl waits."""
    subprocess.run([host.plugins.parent / "dmioctl", "snapshot", "create", "s"], check=True,
                   env=os.environ | {"DMIO_ROOT": str(host.root)}, stdout=subprocess.DEVNULL,
                   timeout=10 * mounts.TIMEOUT)


def snapshots(name: str, s: Setup, table: Table) -> None:
    create = partial(create_snapshot, s.host)
    before = used(s.legs)
    create()
    table.figures(f"{name} room", "mib",
                  {"snapshot": [used(s.legs) - before], "volume": [s.size / MiB]},
                  [Comparison("snapshot", "volume", at_most(0.01))], True)
    for where, area in {"all over": s.size, "within 64 MiB": 64 * MiB}.items():
        s.host.dmioctl("snapshot", "delete", "s")
        used(s.legs)
        figures = write_around(create, s, area)
        table.figures(f"{name} writes {where}", "iops",
                      {peer: [each[0]] for peer, each in figures.items()},
                      [Comparison("during", "after", at_least(0.5)),
                       Comparison("during", "first 5 s after", at_least(0.5))], True)
        table.figures(f"{name} longest write {where}", "latency",
                      {peer: [each[1]] for peer, each in figures.items()},
                      [Comparison("during", None, at_most(100))], True)


def backups(name: str, s: Setup, table: Table) -> None:
    before = used(s.target)
    for number in range(BACKUPS):
        progress(f"{name}: backup {number + 1}")
        mounts.run(*fio(s.server, f"--bs={FRAGMENT}", f"--io_size={s.size // 100}",
                        "--refill_buffers"))
        s.host.dmioctl("backup", "--keep", str(BACKUPS), f"{s.target}/backup.img")
    table.figures(f"{name} {BACKUPS} backups", "mib",
                  {"backups": [used(s.target) - before], "volume": [s.size / MiB]},
                  [Comparison("backups", "volume", at_most(1.5))], True)


def loopback_mib() -> float:
    """With all headers, and with whatever other programs send there."""
    return int(Path("/sys/class/net/lo/statistics/tx_bytes").read_text()) / MiB


def rollback(name: str, s: Setup, table: Table) -> None:
    """After a restart, the checksums have to cross the network, too."""
    s.host.dmioctl("snapshot", "create", "s")
    mounts.run(*fio(s.server, f"--bs={FRAGMENT}", f"--offset={s.size // 2}",
                    f"--size={s.size // 100}", "--refill_buffers", "--end_fsync=1"))
    s.host.dmioctl("restart")
    s.host.dmioctl("wait")
    before = loopback_mib()
    s.host.dmioctl("snapshot", "rollback", "--yes", "s")
    table.figures(f"{name} of 1 %", "mib",
                  {"network": [loopback_mib() - before], "volume": [s.size / MiB]},
                  [Comparison("network", "volume", at_most(0.06))], True)


def new_xfs(stack: ExitStack, home: Path, size: int) -> str:
    home.mkdir()
    with (home / "disk").open("wb") as disk:
        disk.truncate(size)
    mounts.run("mkfs.xfs", "-q", disk.name)
    point = stack.enter_context(mounts.mounted(disk.name, "loop", str(home)))
    mounts.run("losetup", "--direct-io=on", mounts.run("findmnt", "-no", "SOURCE", point).strip())
    return point


def run(measure: Callable[[str, Setup, Table], None], machines: int, name: str,
        options: argparse.Namespace, table: Table) -> None:
    mounts.check_possible({"fio": "fio", "mkfs.xfs": "xfsprogs"})
    size = VOLUME // options.shrink // MiB * MiB
    with private_directory(options.disk_dir) as directory, ExitStack() as stack:
        check_space(directory, 6 * size, name)
        legs, target = (new_xfs(stack, Path(directory, each), 5 * size)
                        for each in ("legs", "target"))
        host = Host(stack, "dmio", options.plugin, legs if machines else directory)
        progress(name + ": filling")
        if machines:
            server = host.create_on(host.start_machines(machines), "m", "--size", str(size))
        else:
            server = host.create("m", *(fragment(f"{legs}/{leg}.img", size) for leg in "ab"))
        mounts.run(*fio(server, "--bs=1m", "--iodepth=4", "--end_fsync=1"))
        measure(name, Setup(host, server, size, legs, target), table)


PARTS = [("restore-points-disk-snapshot", partial(run, snapshots, 0)),
         ("restore-points-disk-rollback", partial(run, rollback, 3)),
         ("restore-points-disk-backups", partial(run, backups, 0))]
