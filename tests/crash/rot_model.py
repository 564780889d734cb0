# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""What the user of a mirror with checksums may expect of each block.

The model knows what clients have written and flushed, and what the files of the legs hold.  It
knows nothing of chunks, logs or checksums.  It has three rules:

1. A read gives what was written, or EIO.
2. It gives no EIO if a leg that is in sync or recovering has the block.
3. If some leg has the block, the server does not bring it about that none has.

They do not hold for two kinds of blocks, until these are written again:

a. One that was written and not flushed at a crash.  Unless a disk has changed it, too, it still
   holds one of the values that it has had since its last flush.
b. After a start with degraded=yes, one that is wrong on all legs in sync or recovering.  That ends
   when a scrub has found it right on two legs.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field

BLOCK = 4096
ZEROES = bytes(BLOCK)

Images = Mapping[str, bytes]  # the path of a leg -> all that its file holds


class Violation(Exception):
    """The mirror has not done what the user may expect."""


def block_of(image: bytes, number: int) -> bytes:
    return image[number * BLOCK:(number + 1) * BLOCK]


@dataclass
class Block:
    value: bytes = ZEROES
    previous: bytes = ZEROES
    earlier: list[bytes] = field(default_factory=list)  # its values since the last flush
    holders: frozenset[str] = frozenset()  # the legs that had it at the last look
    spoiled: bool = False  # by a disk, since a write was last flushed and reached all legs
    crashed: bool = False  # exception a
    degraded: bool = False  # exception b can apply
    exempt: bool = False  # it does
    by_chance: bool = False  # a new leg has it only because that is empty: no rules 2 and 3
    story: list[str] = field(default_factory=list)

    @property
    def is_promised(self) -> bool:
        return not self.crashed and not self.exempt


class Model:
    def __init__(self, blocks: int) -> None:
        self.blocks = [Block() for _ in range(blocks)]
        self.step = 0
        self.loss_is_possible = False

    def note(self, number: int, text: str) -> None:
        story = self.blocks[number].story
        story[:] = story[-15:] + [f"step {self.step}: {text}"]

    def violation(self, number: int, text: str) -> Violation:
        return Violation("\n  ".join([f"block {number} {text}", *self.blocks[number].story]))

    def having(self, number: int, images: Images) -> frozenset[str]:
        value = self.blocks[number].value
        return frozenset(leg for leg, image in images.items() if block_of(image, number) == value)

    def unflushed(self) -> Iterator[int]:
        return (number for number, block in enumerate(self.blocks) if block.earlier)

    # What clients do

    def write(self, number: int, value: bytes) -> None:
        """The write has been sent."""
        block = self.blocks[number]
        block.earlier.append(block.value)
        block.previous, block.value = block.value, value
        block.holders = frozenset()
        self.note(number, "zeroed" if value == ZEROES else "written")

    def acknowledged(self, number: int) -> None:
        block = self.blocks[number]
        block.crashed = block.exempt = block.by_chance = False

    def flushed(self, number: int, images: Images) -> None:
        block = self.blocks[number]
        if block.earlier and not block.crashed:
            block.earlier.clear()
            block.degraded = False
            block.spoiled = block.spoiled and len(self.having(number, images)) < len(images)
            self.note(number, "flushed")

    def check_read(self, number: int, data: bytes | None, usable: Collection[str]) -> None:
        """data is None after EIO.  The legs in usable were in sync or recovering all the time."""
        block = self.blocks[number]
        if block.exempt or (block.crashed and block.spoiled):
            return
        if block.crashed:
            if data != block.value and data not in block.earlier:
                raise self.violation(number, "is nothing that it has been since its last flush")
        elif data is not None and data != block.value:
            raise self.violation(number, "is served wrong")
        elif data is None and not block.by_chance and not block.holders.isdisjoint(usable):
            raise self.violation(number, f"gives EIO, but is right on {sorted(block.holders)}")

    def may_report_loss(self) -> bool:
        """If legs differ where a write may have been in flight, that may have been undone.  After
        degraded=yes the dead disk may have been the only one to know of it.
        """
        return self.loss_is_possible

    # What happens to the server and the disks

    def crash(self) -> None:
        for number in self.unflushed():
            self.blocks[number].crashed = True
            self.note(number, "unflushed at a crash")

    def start(self) -> None:
        self.loss_is_possible = False

    def start_degraded(self) -> None:
        for block in self.blocks:
            block.degraded = True

    def scrubbed(self, in_sync: Collection[str]) -> None:
        for block in self.blocks:
            if len(in_sync) > 1 and block.holders.issuperset(in_sync):
                block.degraded = False

    def add_empty_leg(self) -> None:
        for block in self.blocks:
            block.by_chance = block.by_chance or block.value == ZEROES

    def spoil(self, number: int, how: str) -> None:
        self.blocks[number].spoiled = True
        self.note(number, how)

    def look(self, images: Images, by_server: bool) -> None:
        """by_server: nobody else has changed the legs since the last look."""
        for number, block in enumerate(self.blocks):
            holders = self.having(number, images)
            if holders != block.holders:
                self.note(number, f"right on {sorted(holders)}")
            if by_server and block.holders and not holders:
                if block.is_promised and not block.by_chance:
                    raise self.violation(number, "has lost its last right copy")
            block.holders = holders
            self.loss_is_possible |= block.spoiled and (block.crashed or block.degraded)

    def apply_exceptions(self, usable: Collection[str]) -> None:
        for number, block in enumerate(self.blocks):
            if block.degraded and not block.exempt and block.holders.isdisjoint(usable):
                block.exempt = True
                self.note(number, "wrong on all legs that are there after degraded=yes")
