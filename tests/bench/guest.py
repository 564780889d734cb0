# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What a guest does with a new disk of 64 GiB: mkfs.ext4, then unpacking and syncing a tree.

The kernel's ext4 writes through a loop device and nbdfuse, whose time is in that of every peer.
Unpacking is timed from the mount to the end of the unmount.
"""

import argparse
import io
import os
import random
import re
import tarfile
import time
from functools import partial
from typing import NamedTuple

from mounts import as_device, check_possible, mounted, run
from recovery import GiB
from report import Table, progress
from rounds import Comparison, fixed_rounds
from servers import Failure, MiB, check_space, private_directory
from sparse import DMIO, FLOOR, QUORUM, Contender, new_server

VOLUME = 64 * GiB
SPACE = 4 * GiB                 # for two copies of the tree and the journal
PROGRAMS = {"mkfs.ext4": "e2fsprogs", "e2fsck": "e2fsprogs", "tar": "tar", "sync": "coreutils"}

# Like a tree of sources: half of the files have under 5 KiB, and all together about 300 MiB.
TREE_FILES = 20000
FILES_A_DIRECTORY = 16
TOP_DIRECTORIES = 64            # ext4 spreads these over the disk
SEED = 1

COMPARISONS = [Comparison(DMIO.name, FLOOR.name), Comparison(DMIO.name, QUORUM.name)]


class Seconds(NamedTuple):
    mkfs: float
    unpack: float
    total: float


def make_archive(path: str) -> None:
    generator = random.Random(SEED)
    with tarfile.open(path, "w", format=tarfile.GNU_FORMAT) as archive:
        for n in range(TREE_FILES):
            directory = n // FILES_A_DIRECTORY
            member = tarfile.TarInfo(f"{directory % TOP_DIRECTORIES}/{directory}/{n}")
            member.size = min(int(generator.lognormvariate(8.5, 1.5)), 4 * MiB)
            archive.addfile(member, io.BytesIO(generator.randbytes(member.size)))


def check_tree(peer: Contender, directory: str) -> None:
    """Each file of the server holds a sound file system with the tree."""
    for name in peer.written:
        said = run("e2fsck", "-fn", os.path.join(directory, name))
        used = re.search(r"(\d+)/\d+ files", said)
        if used is None or int(used[1]) < TREE_FILES:
            raise Failure(f"{peer.name}: {name} does not hold the tree:\n{said.strip()}")


def install(peer: Contender, archive: str, name: str, options: argparse.Namespace) -> Seconds:
    progress(f"{name} {peer.name}")
    with new_server(peer, VOLUME, options) as (server, directory):
        with as_device(server, directory) as device:
            begin = time.monotonic()
            run("mkfs.ext4", "-q", device)
            made = time.monotonic()
            # The kernel would begin to zero the tables of inodes at a random time.
            with mounted(device, "noinit_itable", directory) as point:
                run("tar", "-xf", archive, "-C", point)
                run("sync", "--file-system", point)
                # Unmounting alone leaves it in use if a new mount namespace has copied the mount.
                run("mount", "-o", "remount,ro", point)
            end = time.monotonic()
        check_tree(peer, directory)
    return Seconds(made - begin, end - made, end - begin)


def guest(name: str, options: argparse.Namespace, table: Table) -> None:
    check_possible(PROGRAMS)
    check_space(options.disk_dir, SPACE, name)
    check_space(options.dir, 512 * MiB, name)
    with private_directory(options.dir) as directory:
        progress(name + ": making the archive")
        archive = os.path.join(directory, "tree.tar")
        make_archive(archive)
        results = fixed_rounds({peer.name: partial(install, peer, archive, name, options)
                                for peer in (FLOOR, DMIO, QUORUM)}, options.rounds)
    for step in Seconds._fields:
        seconds = {peer: [getattr(each, step) for each in rounds]
                   for peer, rounds in results.items()}
        table.figures(f"{name} {step}", "seconds", seconds, COMPARISONS)


PARTS = [("guest-64g-disk", guest)]
