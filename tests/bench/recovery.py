# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""How long recovery, scrub and start take, and what clients get meanwhile.

Recovery is timed from the start of a server of a new mirror, of which all
regions but the first lack everything, until dmioctl says that all are in
sync: so the time to start is in it.
"""

import json
import os
import shutil
import subprocess
import time
from contextlib import ExitStack
from functools import partial

from cases import KiB, nbdkit
from load import Load, measure
from report import progress
from rounds import Comparison, at_least, at_most, in_turn
from servers import (BLOCK, FILL, Failure, MiB, check_space, child,
                     peak_memory, prepare, private_directory, remove_logs,
                     serve, stop)

GiB = 1024 * MiB
TiB = 1024 * GiB
LARGE = 16 * TiB - GiB          # 16 TiB is too much for ext4
FILES = ["first.img", "second.img"]
RECOVERY_TIMEOUT = 600


# -------------------------------------------------------------- mirrors

def control(directory):
    return os.path.join(directory, "control")


def start_mirror(stack, options, directory, *parameters, pause=0.05):
    def command(socket):
        return (nbdkit(socket) + [options.plugin, *parameters,
                                  "control=" + control(directory)] + FILES)

    return serve(stack, "dmio", command, directory, pause=pause)


def dmioctl(options, directory, *arguments):
    program = os.path.join(os.path.dirname(options.plugin), "..", "dmioctl")
    run = subprocess.run([program, "-s", control(directory), *arguments],
                         stdin=subprocess.DEVNULL, capture_output=True,
                         text=True, timeout=RECOVERY_TIMEOUT + 10)
    if run.returncode != 0:
        raise Failure("dmioctl %s: %s" % (" ".join(arguments),
                                          run.stderr.strip()))
    return run.stdout


def wait_in_sync(options, directory):
    dmioctl(options, directory, "wait", "--timeout", str(RECOVERY_TIMEOUT))


def recover(options, directory):
    """Seconds until a new mirror is in sync."""
    remove_logs(FILES, directory)
    with ExitStack() as stack:
        begin = time.monotonic()
        server = start_mirror(stack, options, directory, "init=sync",
                              pause=0.01)
        wait_in_sync(options, directory)
        seconds = time.monotonic() - begin
        stop(server)
    return seconds


# ---------------------------------------------------------------- files

def write_random(path, size):
    """Random data, though some of it again and again."""
    data = os.urandom(64 * MiB)
    with open(path, "wb") as f:
        for n in range(size // len(data)):
            f.write(data[n * BLOCK:])
            f.write(data[:n * BLOCK])
        f.flush()
        os.fsync(f.fileno())


def spoil(path, size):
    """A block of each MiB is not what it should be."""
    fd = os.open(path, os.O_WRONLY)
    try:
        for offset in range(0, size, MiB):
            os.pwrite(fd, FILL[:BLOCK], offset)
        os.fsync(fd)
    finally:
        os.close(fd)


def check_equal(directory):
    run = subprocess.run(["cmp", *FILES], cwd=directory, text=True,
                         stdin=subprocess.DEVNULL, capture_output=True,
                         timeout=RECOVERY_TIMEOUT)
    if run.returncode != 0:
        raise Failure("after recovery: %s" % (run.stdout + run.stderr).strip())


def make_sparse(path, size):
    fd = os.open(path, os.O_RDWR | os.O_CREAT | os.O_TRUNC, 0o600)
    try:
        os.truncate(fd, size)
    finally:
        os.close(fd)


def allocated(path):
    return os.stat(path).st_blocks * 512


# ----------------------------------------------- recovery against nbdcopy

FULL = 4 * GiB


def copy_by_nbdcopy(directory):
    begin = time.monotonic()
    with child(["nbdcopy", "--flush", *FILES], directory,
               stderr=subprocess.PIPE, text=True) as process:
        _, err = process.communicate(timeout=RECOVERY_TIMEOUT)
    if process.returncode != 0:
        raise Failure("nbdcopy: " + err.strip())
    return time.monotonic() - begin


def full(parent, name, options, table):
    """All of a region, against a program that only copies."""
    with private_directory(getattr(options, parent)) as directory:
        check_space(directory, 2 * FULL, name)
        progress(name + ": making files")
        first, second = [os.path.join(directory, f) for f in FILES]
        write_random(first, FULL)
        prepare(FILES[1:], FULL, directory)

        def speed(copy):
            progress(name)
            spoil(second, FULL)
            seconds = copy(directory)
            check_equal(directory)
            return FULL / MiB / seconds

        comparisons = [Comparison("dmio", "nbdcopy", at_least(0.8))]
        measures = {"dmio": partial(speed, partial(recover, options)), "nbdcopy": partial(speed, copy_by_nbdcopy)}
        table.figures(name, "bandwidth", in_turn(measures, comparisons, options), comparisons)


# ---------------------------------------------------- scrub against cmp

def timed(function, *arguments):
    begin = time.monotonic()
    function(*arguments)
    return time.monotonic() - begin


def run_scrub(options, directory):
    dmioctl(options, directory, "scrub", "start")
    end = time.monotonic() + RECOVERY_TIMEOUT
    while time.monotonic() < end:
        status = json.loads(dmioctl(options, directory, "scrub", "status", "--json"))
        if status["now"] is None:
            if status["list"]:
                raise Failure("the scrub has found differences")
            return
        time.sleep(0.05)
    raise Failure("the scrub does not end")


def scrub(parameters, name, options, table):
    """Two files in memory: on a disk a scrub does not use the page cache."""
    with private_directory(options.dir) as directory, ExitStack() as stack:
        check_space(directory, 2 * FULL, name)
        progress(name + ": making files")
        first, second = [os.path.join(directory, f) for f in FILES]
        write_random(first, FULL)
        shutil.copyfile(first, second)
        server = start_mirror(stack, options, directory, "init=clean", *parameters)
        wait_in_sync(options, directory)
        progress(name)
        comparisons = [Comparison("dmio", "cmp", at_least(0.8))]
        measures = {"dmio": lambda: FULL / MiB / timed(run_scrub, options, directory),
                    "cmp": lambda: FULL / MiB / timed(check_equal, directory)}
        table.figures(name, "bandwidth", in_turn(measures, comparisons, options), comparisons)
        stop(server)


# --------------------------------------------------- recovery when sparse

THIN = LARGE
DATA = GiB
PIECE = 64 * KiB


def write_pieces(path):
    """DATA in pieces that are spread all over the file."""
    fd = os.open(path, os.O_WRONLY)
    try:
        for n in range(DATA // PIECE):
            os.pwrite(fd, os.urandom(PIECE), n * (THIN // (DATA // PIECE)))
        os.fsync(fd)
    finally:
        os.close(fd)


def check_pieces(directory):
    """The pieces are equal, and the copy takes no more space."""
    first, second = [os.path.join(directory, f) for f in FILES]
    with open(first, "rb") as a, open(second, "rb") as b:
        for n in range(DATA // PIECE):
            for f in a, b:
                f.seek(n * (THIN // (DATA // PIECE)))
            if a.read(PIECE) != b.read(PIECE):
                raise Failure("after recovery: piece %d differs" % n)
    if allocated(second) > allocated(first) * 1.1:
        raise Failure("after recovery: %d MiB of space, the source has %d MiB"
                      % (allocated(second) // MiB, allocated(first) // MiB))


def thin(parent, name, options, table):
    """A volume that is mostly hole."""
    with private_directory(getattr(options, parent)) as directory:
        check_space(directory, 2 * DATA, name)
        progress(name + ": making files")
        first, second = [os.path.join(directory, f) for f in FILES]
        make_sparse(first, THIN)
        write_pieces(first)

        def once():
            progress(name)
            make_sparse(second, THIN)
            seconds = recover(options, directory)
            check_pieces(directory)
            return seconds

        comparisons = [Comparison("dmio", aim=at_most(15))]
        table.figures(name, "seconds", in_turn({"dmio": once}, comparisons, options), comparisons)


# ---------------------------------------------------------------- start

def start_once(options, directory, *parameters):
    """Seconds until the server has answered, and its memory in MiB."""
    with ExitStack() as stack:
        begin = time.monotonic()
        server = start_mirror(stack, options, directory, *parameters,
                              pause=0.01)
        seconds, memory = time.monotonic() - begin, peak_memory(server)
        wait_in_sync(options, directory)
        stop(server)
    return seconds, memory


def start(parent, size, parameters, name, options, table):
    """A clean mirror that is as large as can be, until it has answered."""
    def once():
        seconds, memory = start_once(options, directory)
        peaks.append(memory)
        return seconds

    peaks, comparisons = [], [Comparison("dmio", aim=at_most(1))]
    with private_directory(getattr(options, parent)) as directory:
        progress(name)
        for file in FILES:
            make_sparse(os.path.join(directory, file), size)
        start_once(options, directory, "init=clean", *parameters)
        table.figures(name, "seconds", in_turn({"dmio": once}, comparisons, options), comparisons)
    table.figures(name + " memory", "peak", {"dmio": peaks}, [Comparison("dmio", aim=at_most(64))], exact=True)


# -------------------------------------------------------------- clients

CLIENTS = GiB                   # the volume
LOADS = [(Load(rw, BLOCK, 32, name="%s-4k-d32" % rw), 0.5) for rw in ("randwrite", "randread")]
LOADS += [(Load("write", 256 * KiB, 8, name="write-256k-d8"), 0.5),
          (Load("read", 256 * KiB, 8, name="read-256k-d8"), 0.6)]


def is_recovering(options, directory):
    return '"recovering"' in dmioctl(options, directory, "status", "--json")


def disturbed(options, server, load, directory):
    """Requests a second while all of the second leg is copied."""
    dmioctl(options, directory, "fail", FILES[1])
    dmioctl(options, directory, "add", "--full", FILES[1])
    figures = measure(server, load, options.seconds * 4, directory)
    if not is_recovering(options, directory):
        raise Failure("the recovery had ended before the clients did; try fewer --seconds")
    wait_in_sync(options, directory)
    return figures.iops


def clients(name, options, table):
    """What clients get while a region is recovered."""
    with private_directory(options.dir) as directory, ExitStack() as stack:
        check_space(directory, 2 * CLIENTS, name)
        progress(name)
        prepare(FILES, CLIENTS, directory)
        server = start_mirror(stack, options, directory, "init=clean")
        for load, bound in LOADS:
            comparisons = [Comparison("recovering", "undisturbed", at_least(bound))]
            measures = {"recovering": partial(disturbed, options, server, load, directory),
                        "undisturbed": lambda: measure(server, load, options.seconds * 4, directory).iops}
            table.figures("%s-%s" % (name, load.name), "iops", in_turn(measures, comparisons, options), comparisons)
        stop(server)
        check_equal(directory)


# (name, function of (name, options, table)).
PARTS = [
    ("recovery-full", partial(full, "dir")),
    ("recovery-full-disk", partial(full, "disk_dir")),
    ("recovery-thin", partial(thin, "dir")),
    ("recovery-thin-disk", partial(thin, "disk_dir")),
    ("recovery-clients", clients),
    ("scrub", partial(scrub, [])),
    ("scrub-integrity", partial(scrub, ["integrity=on"])),
    ("start-1p", partial(start, "dir", 1024 * TiB, [])),
    ("start-16t-disk", partial(start, "disk_dir", LARGE, [])),
    ("start-16t-integrity", partial(start, "disk_dir", LARGE, ["integrity=on"])),
]
