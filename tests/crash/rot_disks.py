# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""A history on labelled disks, which are late, pulled, dead, or without power.

A disk is a loop device, with a node of its own in the directory of DMIO_NODES.  While it is away it
has no sectors, but stays attached: its number could go to somebody else.
"""

import fcntl
import os
import re
import stat
import struct
import subprocess
import time
from collections import Counter
from pathlib import Path
from typing import Any

from rot_created import Created
from rot_history import Acts
from rot_model import BLOCK, Violation
from rot_server import PATIENCE, Programs

ROOM = 80 << 20  # for label, log and checksums
LOOP_SET_STATUS64, LOOP_GET_STATUS64 = 0x4C04, 0x4C05
LOOP_INFO_SIZE, LOOP_INFO_SIZE_LIMIT = 232, 32


class Disk:
    def __init__(self, name: str, size: int) -> None:
        self.file = os.path.abspath(name + ".disk")
        self.node = Path(os.environ["DMIO_NODES"], name)
        self.data_at = 0
        with open(self.file, "wb") as file:
            file.truncate(size)
        self.attach()

    def attach(self) -> None:
        """It is detached when the last one closes it, however this process ends."""
        self.device = subprocess.check_output(["losetup", "--find", "--show", self.file],
                                              text=True).strip()
        self.fd = os.open(self.device, os.O_RDWR)
        subprocess.check_call(["losetup", "--detach", self.device])
        os.mknod(self.node, stat.S_IFBLK | 0o600, os.fstat(self.fd).st_rdev)

    def is_attached(self) -> bool:
        try:
            return Path("/sys/block", os.path.basename(self.device),
                        "loop/backing_file").read_text().strip() == self.file
        except OSError:
            return False

    def detach(self) -> None:
        self.node.unlink()
        os.close(self.fd)
        end = time.monotonic() + PATIENCE
        while self.is_attached():
            if time.monotonic() > end:
                raise Violation(f"{self.file} stays in use")
            time.sleep(0.01)

    def set_present(self, is_present: bool) -> None:
        """By a size limit below one sector.  A new offset would misdirect a write in flight."""
        info = bytearray(LOOP_INFO_SIZE)
        fcntl.ioctl(self.fd, LOOP_GET_STATUS64, info)
        struct.pack_into("Q", info, LOOP_INFO_SIZE_LIMIT, 0 if is_present else 1)
        fcntl.ioctl(self.fd, LOOP_SET_STATUS64, info)


class Disks(Created):
    def __init__(self, seed: int, programs: Programs, counts: Counter[str]) -> None:
        super().__init__(seed, programs, counts)
        self.disks: dict[str, Disk] = {}
        self.has_lost_cache = False  # some disk, since the last start

    def own_acts(self) -> Acts:
        return super().own_acts() | {self.replace_dead: 2}

    def members(self) -> list[str]:
        return self.legs

    def name_of(self, leg: dict[str, Any]) -> str:
        return str(leg["name"])

    def medium_of(self, leg: str) -> tuple[str, int]:
        return self.disks[leg].file, self.disks[leg].data_at

    def new_disk(self) -> str:
        """Returns its SPEC."""
        name = f"disk{len(self.disks)}"
        disk = self.disks[name] = Disk(name, self.blocks * BLOCK + ROOM)
        self.cleanup.callback(disk.detach)
        self.legs.append(name)
        return f"{disk.node},name={name}"

    def find_data(self) -> None:
        for leg in self.server.status()["legs"]:
            self.disks[leg["name"]].data_at = 512 * int(re.findall(r"sector=(\d+)", leg["spec"])[0])

    def create(self) -> None:
        specs = [self.new_disk() for _ in range(self.random.choice((2, 2, 3)))]
        self.server.start_named("host", "create", "vol", "--size", str(self.blocks * BLOCK), *specs)
        self.find_data()

    def start(self) -> None:
        self.say("start")
        self.server.start_named("host", "start", "vol")
        self.has_lost_cache = False

    def switch_off(self, member: str) -> None:
        self.disks[member].set_present(False)

    def switch_on(self, member: str) -> None:
        self.disks[member].set_present(True)

    def lose_cache(self, member: str) -> None:
        self.disks[member].detach()
        self.disks[member].attach()
        self.has_lost_cache = True

    def doubt_after_crash(self) -> None:
        """The host's memory has the journal of the writes that were not flushed (E4)."""
        if self.has_lost_cache:
            self.model.doubt_dirty_chunks()

    def replace_dead(self) -> None:
        """A disk that is away will never be back."""
        if not self.away or self.replaced:
            return
        dead = self.random.choice(sorted(self.away))
        self.control("remove", self.number_of(dead))
        self.forget_leg(dead)
        self.away.remove(dead)
        self.model.add_empty_leg()
        self.control("add", self.new_disk())
        self.find_data()
