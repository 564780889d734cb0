# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""Where the legs of operator_history.py are, and the shell commands on them.

A slot is the place for one leg with its label: a file with its sidecars, or a whole disk.
"""

import hashlib
import subprocess
from collections.abc import Sequence
from pathlib import Path

SLOTS = 4
SIZE = 4 << 20


def run(*command: str | Path) -> None:
    subprocess.run(command, check=True, timeout=60)


class Files:
    first_start: Sequence[str] = ()

    def __init__(self) -> None:
        self.directory = Path("mirror").absolute()
        self.directory.mkdir()

    def path(self, slot: int) -> Path:
        return self.directory / f"leg{slot}"

    def slot_of(self, spec: str) -> int:
        return int(spec.split(",")[0][-1])

    def parts(self, slot: int, label: bool = True) -> list[Path]:
        return sorted(self.directory.glob(self.path(slot).name + ("*" if label else "")))

    def blank(self, slot: int, label: bool = True) -> None:
        for part in self.parts(slot, label):
            part.unlink()
        run("truncate", "-s", str(SIZE), self.path(slot))

    def save(self, slot: int, to: Path) -> None:
        to.mkdir()
        for part in self.parts(slot):
            run("cp", "-a", part, to / ("leg" + part.suffix))

    def restore(self, saved: Path, slot: int, label: bool, options: Sequence[str]) -> None:
        for part in saved.glob("leg*" if label else "leg"):
            run("cp", *options, part, self.path(slot).with_suffix(part.suffix))

    def swap(self, one: int, other: int) -> None:
        """With an empty slot, this is a move."""
        moves = [(part, self.path(to).with_suffix(part.suffix))
                 for slot, to in ((one, other), (other, one)) for part in self.parts(slot)]
        for part, _ in moves:
            part.rename(f"{part}~")
        for part, to in moves:
            Path(f"{part}~").rename(to)

    def touch(self, slot: int) -> None:
        run("touch", self.path(slot))

    def fingerprint(self, slot: int) -> list[object]:
        return [(part.name, part.stat().st_mtime_ns, hashlib.sha1(part.read_bytes()).digest())
                for part in self.parts(slot)]


class Disks(Files):
    """Their names are links, so that they can change as those of real disks do."""

    first_start = ("label-disks=yes", f"size={SIZE}")

    def __init__(self, disks: Sequence[str]) -> None:
        super().__init__()
        for slot, disk in enumerate(disks):
            self.path(slot).symlink_to(disk)
            self.blank(slot)

    def slot_of(self, spec: str) -> int:
        """A disk that a search has found has the name of its device, not that of its link."""
        devices = [str(self.path(slot).resolve()) for slot in range(SLOTS)]
        name = spec.split(",")[0]
        return devices.index(name) if name in devices else super().slot_of(spec)

    def blank(self, slot: int, label: bool = True) -> None:
        run("blkdiscard", "--force", self.path(slot))  # a loop device is zero then

    def save(self, slot: int, to: Path) -> None:
        to.mkdir()
        run("cp", "--sparse=always", self.path(slot), to / "leg")

    def restore(self, saved: Path, slot: int, label: bool, options: Sequence[str]) -> None:
        self.blank(slot)
        run("dd", f"if={saved}/leg", f"of={self.path(slot)}", "bs=64K", "conv=sparse,fsync",
            "status=none")

    def touch(self, slot: int) -> None:
        """A disk has no time."""

    def fingerprint(self, slot: int) -> list[object]:
        return [hashlib.sha1(self.path(slot).read_bytes()).digest()]
