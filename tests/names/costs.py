# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""What one request costs the processes that serve it, and the disks below them.

costs.py --pid PID... --disk PATH... TARGET REQUEST

TARGET is an NBD URI or a block device.  A disk is a block device or a directory.  This prints:

  calls=N      the system calls on files and disks, and those that submit to io_uring
  hops=N       the sockets and FUSE devices on which they send; a round trip has two
  bytes=N,N    what is written to each disk
  flushes=N,N  the flushes of each disk, or of the files in it

Calls that wait, send or receive are not counted, since their number depends on the scheduler, and
on the versions of nbdkit and libnbd.  Each figure is the lower quartile of many requests, which
leaves out what timers add.  One timer connects to each machine with TLS, and on a busy host those
handshakes can overlap more than 30 requests in a row, so there must be several times as many.
"""

import argparse
import bisect
import mmap
import os
import re
import signal
import subprocess
import time
from contextlib import contextmanager
from pathlib import Path

import nbd

BLOCK, MIB = 4096, 1 << 20
WARM_UP, SAMPLES = 8, 161
PATIENCE = 120
SECTORS_WRITTEN, FLUSHES = 6, 15  # fields of a disk's stat

WRITES = {"write", "writev", "pwrite64", "pwritev", "pwritev2"}
SYNCS = {"fsync", "fdatasync"}
SENDS = {"sendto", "sendmsg", "write", "writev"}
CALLS = WRITES | SYNCS | {"pread64", "preadv", "preadv2", "fallocate", "sync_file_range", "lseek",
                          "io_uring_enter"}
CALL = re.compile(r"([\d.]+) (\w+)\(\d+<(.*?)>[,)].* = (-?\d+)")


class Export:
    def __init__(self, uri):
        self.handle = nbd.NBD()
        self.handle.connect_uri(uri)
        self.flush = self.handle.flush

    def read(self, length):
        self.handle.pread(length, 0)

    def write(self, data, fua=False):
        self.handle.pwrite(data, 0, nbd.CMD_FLAG_FUA if fua else 0)


class Device:
    def __init__(self, path):
        self.fd = os.open(path, os.O_RDWR | os.O_DIRECT)
        self.aligned = memoryview(mmap.mmap(-1, MIB))

    def read(self, length):
        os.preadv(self.fd, [self.aligned[:length]], 0)

    def write(self, data, fua=False):
        self.aligned[:len(data)] = data
        os.pwritev(self.fd, [self.aligned[:len(data)]], 0, os.RWF_DSYNC if fua else 0)

    def flush(self):
        os.fdatasync(self.fd)


REQUESTS = {
    "read": lambda target: target.read(BLOCK),
    "write": lambda target: target.write(os.urandom(BLOCK)),
    "write-flush": lambda target: (target.write(os.urandom(BLOCK)), target.flush()),
    "write-fua": lambda target: target.write(os.urandom(BLOCK), fua=True),
    "read-1m": lambda target: target.read(MIB),
    "write-1m": lambda target: target.write(os.urandom(MIB)),
}


@contextmanager
def tracing(pids):
    """Into one file for each thread, so that no line is split."""
    command = ["strace", "-ff", "-ttt", "-y", "-s", "0", "-o", "trace",
               "-e", "trace=" + ",".join("?" + name for name in CALLS | SENDS),
               *(f"--attach={pid}" for pid in pids)]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as strace:
        try:
            for _ in pids:
                line = strace.stderr.readline()
                assert "attached" in line, line
            yield
        finally:
            strace.send_signal(signal.SIGINT)
            strace.communicate(timeout=PATIENCE)


def take_calls():
    """Yields the time, name, file and result of each."""
    for path in Path().glob("trace.*"):
        for match in filter(None, map(CALL.match, path.read_text().splitlines())):
            yield float(match[1]), match[2], match[3], int(match[4])
        path.unlink()


def read_counters(disks):
    counters = {}
    for disk in filter(Path.is_block_device, disks):
        stat = Path("/sys/class/block", disk.name, "stat").read_text().split()
        counters["bytes", disk] = 512 * int(stat[SECTORS_WRITTEN])
        counters["flushes", disk] = int(stat[FLUSHES])
    return counters


def charge(cost, disks, name, file, result):
    if file.startswith("socket:") or file == "/dev/fuse":
        if name in SENDS:
            cost["hops"].add(file)
    elif file.startswith("/") or (name == "io_uring_enter" and result > 0):
        cost["calls"] += 1
    for disk in filter(Path.is_dir, disks):
        if disk in Path(file).parents:
            cost["bytes", disk] += max(result, 0) if name in WRITES else 0
            cost["flushes", disk] += name in SYNCS


def measure(request, pids, disks):
    """Returns the costs of each request."""
    keys = ["calls", *((what, disk) for what in ("bytes", "flushes") for disk in disks)]
    starts, costs = [], []
    with tracing(pids):
        for _ in range(WARM_UP + SAMPLES):
            starts.append(time.time())
            before = read_counters(disks)
            request()
            costs.append(dict.fromkeys(keys, 0) | {"hops": set()}
                         | {key: now - before[key] for key, now in read_counters(disks).items()})
    for moment, *call in take_calls():
        charge(costs[max(bisect.bisect(starts, moment) - 1, 0)], disks, *call)
    return [cost | {"hops": len(cost["hops"])} for cost in costs[WARM_UP:]]


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("--pid", action="append", required=True)
    parser.add_argument("--disk", action="append", required=True,
                        type=lambda path: Path(path).resolve())
    parser.add_argument("target")
    parser.add_argument("request", choices=REQUESTS)
    options = parser.parse_args()
    target = (Export if "://" in options.target else Device)(options.target)
    target.write(os.urandom(MIB))
    target.flush()
    costs = measure(lambda: REQUESTS[options.request](target), options.pid, options.disk)
    target.flush()

    def quartile(key):
        return str(sorted(cost[key] for cost in costs)[SAMPLES // 4])

    print(f"calls={quartile('calls')} hops={quartile('hops')}",
          *(f"{what}=" + ",".join(quartile((what, disk)) for disk in options.disk)
            for what in ("bytes", "flushes")))


main()
