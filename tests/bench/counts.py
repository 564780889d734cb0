# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What a request costs the whole machine, client and kernel included.

Other work on the machine counts, too.  System calls are counted by perf, which slows them down, so
these counts come from runs of their own.  Without perf, or the right to use it, they are left out.
"""

import os
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from servers import SERVER_TIMEOUT

HEADS = ("CPU us", "calls", "wake-ups", "disk KiB", "flushes")
SECTORS_WRITTEN, FLUSHES = 6, 15  # fields of a disk's stat
PERF = ["perf", "stat", "-a", "-x", ",", "-e", "raw_syscalls:sys_enter"]


def read_totals(directory: str) -> list[float]:
    """In the order of HEADS, without the system calls."""
    lines = {words[0]: words[1:] for words in map(str.split, Path("/proc/stat").open())}
    user, nice, system, _, _, irq, softirq = map(int, lines["cpu"][:7])
    device = os.stat(directory).st_dev
    stat = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
    disk = [float(word) for word in stat.read_text().split()] if stat.exists() else [0] * 17
    return [(user + nice + system + irq + softirq) * 1e6 / os.sysconf("SC_CLK_TCK"), 0,
            float(lines["ctxt"][0]), disk[SECTORS_WRITTEN] / 2, disk[FLUSHES]]


@contextmanager
def counting_calls() -> Iterator[list[float]]:
    """Afterwards the list has their number, or NaN."""
    calls = [float("nan")]
    if shutil.which("perf") is None:
        yield calls
        return
    with subprocess.Popen([*PERF, "sh", "-c", "echo; read -r line"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as perf:
        assert perf.stdout is not None
        perf.stdout.readline()
        yield calls
        number = perf.communicate("\n", timeout=SERVER_TIMEOUT)[1].partition(",")[0]
    if number.isdigit():
        calls[0] = int(number)


def count(work: Callable[[], float], directory: str) -> list[float]:
    """WORK returns its number of requests, and runs once more before, to warm up.  The disk is that
    of DIRECTORY.  Its bytes include what WORK leaves in the page cache.
    """
    os.sync()
    first = read_totals(directory)
    warming = work()
    with counting_calls() as calls:
        before = read_totals(directory)
        requests = work()
        after = read_totals(directory)
    os.sync()
    after[1] = calls[0]
    counts = [(end - begin) / requests for begin, end in zip(before, after)]
    counts[3] = (read_totals(directory)[3] - first[3]) / (warming + requests)
    return counts


def print_counts(counts: dict[str, list[float]]) -> None:
    print(f"  {'for each request':22}" + "".join(f"{head:>10}" for head in HEADS))
    for peer, row in counts.items():
        print(f"    {peer:20}" + "".join(f"{value:10.2f}" for value in row), flush=True)
