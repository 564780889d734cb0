# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""What the user of a mirror with checksums may expect of each block.

The model knows what clients have written and flushed, what the legs hold, and which places the
servers have reported (E8).  It knows nothing of chunks, logs or checksums.  It has three rules:

1. A read gives what was written, or EIO.
2. It gives no EIO if a leg that is in sync or recovering has the block.
3. If some leg has the block, the server does not bring it about that none has.

The exceptions are limits of docs/limits.md.  Each lasts until the block is written again.  None
allows silence: data that no client has written there is served or copied only if a server has
reported the place.

Limit 1: a block that was not flushed at a crash holds one of its values since the last flush.
Limit 2: if a disk has changed it, too, it may hold anything.  So may a block that is in doubt (E7)
    and wrong on all legs in sync or recovering.  The histories say which blocks a crash puts in
    doubt; an orderly stop puts none.
Limit 4: after a start without a copy of the log that lies apart from the legs, a block that is
    wrong on the legs in sync is served so.  A stale leg keeps the right one, unless it is in doubt.
Limit 9: a block on which two legs agree wrongly after a crash may give EIO although a stale leg has
    it, and stay different there.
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
    touched: bool = False  # by a server, since the last orderly stop
    crashed: bool = False  # limit 1
    in_doubt: bool = False  # it would be exempt if no leg in use had it
    weak: bool = False  # limit 4
    exempt: bool = False  # limit 2 or 4
    contested: bool = False  # limit 9
    reports: int = 0  # since its last flush
    served: set[bytes] = field(default_factory=set)  # the wrong data that these have excused
    by_chance: bool = False  # a new leg has it only because that is empty: no rules 2 and 3
    story: list[str] = field(default_factory=list)

    @property
    def is_promised(self) -> bool:
        return not self.crashed and not self.exempt

    @property
    def is_readable(self) -> bool:
        """If a leg in use has it."""
        return self.is_promised and not self.by_chance and not self.contested


class Model:
    def __init__(self, blocks: int) -> None:
        self.blocks = [Block() for _ in range(blocks)]
        self.step = 0
        self.loss_is_possible = False
        # Since all legs were last known to be in sync and equal:
        self.has_crashed = False
        self.has_lost_member = False
        self.knows_recent_writes = True

    @property
    def is_mirrored(self) -> bool:
        return not self.has_crashed and not self.has_lost_member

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
        block.touched = True
        self.note(number, "zeroed" if value == ZEROES else "written")

    def acknowledged(self, number: int) -> None:
        block = self.blocks[number]
        block.crashed = block.exempt = block.contested = block.by_chance = False

    def flushed(self, number: int, images: Images) -> None:
        block = self.blocks[number]
        if block.earlier and not block.crashed:
            block.earlier.clear()
            block.in_doubt = block.weak = False
            block.reports = 0
            block.served.clear()
            block.spoiled = block.spoiled and len(self.having(number, images)) < len(images)
            self.note(number, "flushed")

    def check_read(self, number: int, data: bytes | None, usable: Collection[str]) -> str:
        """data is None after EIO.  The legs in usable were in sync or recovering all the time.
        Returns what kind of read that was.
        """
        block = self.blocks[number]
        if data == block.value or (block.crashed and data in block.earlier):
            return "right"
        if block.exempt or (block.crashed and (block.spoiled or block.reports)):
            if data is None:
                return "EIO, exempt"
            block.served.add(data)
            if len(block.served) > block.reports:
                raise self.violation(number, "is served wrong, in silence")
            return "wrong, exempt and reported"
        if block.crashed:
            raise self.violation(number, "is nothing that it has been since its last flush")
        if data is not None:
            raise self.violation(number, "is served wrong")
        if block.holders.isdisjoint(usable) or block.by_chance:
            return "EIO, on no leg in use"
        if not block.contested:
            raise self.violation(number, f"gives EIO, but is right on {sorted(block.holders)}")
        return "EIO, contested"

    def may_report_loss(self) -> bool:
        """If legs differ where a write may have been in flight, that may have been undone.  A disk
        that is away may have been the only one to know of it.
        """
        return self.loss_is_possible

    # What happens to the server and the disks

    def report(self, offset: int, end: int) -> None:
        for number in range(offset // BLOCK, min(-(-end // BLOCK), len(self.blocks))):
            self.blocks[number].reports += 1
            self.note(number, "reported")

    def crash(self) -> None:
        self.has_crashed = True
        if any(block.weak for block in self.blocks):  # the checksums are not in order (limit 2)
            self.doubt_dirty_chunks()
        for number in self.unflushed():
            self.blocks[number].crashed = True
            self.note(number, "unflushed at a crash")

    def doubt_recent_writes(self) -> None:
        """After a crash that a leg in sync has come through with its cache."""
        if not self.knows_recent_writes:
            self.doubt_dirty_chunks()
        for block in self.blocks:
            block.in_doubt |= block.touched

    def doubt_dirty_chunks(self) -> None:
        """With wide marks, one write may have made them all dirty."""
        if any(block.touched or block.in_doubt for block in self.blocks):
            self.knows_recent_writes = False
            for block in self.blocks:
                block.in_doubt = True

    def weaken(self) -> None:
        for block in self.blocks:
            block.weak = True

    def stop(self) -> None:
        """In order.  Until the last crash is dealt with, what it has touched stays recent."""
        if not self.has_crashed:
            for block in self.blocks:
                block.touched = False

    def start(self) -> None:
        self.loss_is_possible = False

    def lose_member(self) -> None:
        self.has_lost_member = True

    def mirrored(self) -> None:
        """'dmioctl wait' has succeeded."""
        self.has_crashed = self.has_lost_member = False
        self.knows_recent_writes = True
        for block in self.blocks:
            if len(block.holders) > 1 and not block.exempt:
                block.in_doubt = block.weak = False

    def add_empty_leg(self) -> None:
        for block in self.blocks:
            block.by_chance = block.by_chance or block.value == ZEROES

    def spoil(self, number: int, how: str) -> None:
        self.blocks[number].spoiled = True
        self.note(number, how)

    def check_last_copy_gone(self, number: int) -> None:
        block = self.blocks[number]
        if block.crashed or block.by_chance:
            return
        if not block.exempt or not block.in_doubt:
            raise self.violation(number, "has lost its last right copy")
        if not block.reports:
            raise self.violation(number, "has lost its last right copy, in silence")

    def is_contested(self, number: int, images: Images) -> bool:
        block = self.blocks[number]
        wrong = [block_of(image, number) for leg, image in images.items()
                 if leg not in block.holders]
        return self.has_crashed and self.has_lost_member and len(set(wrong)) < len(wrong)

    def look(self, images: Images, by_server: bool) -> None:
        """by_server: nobody else has changed the legs since the last look."""
        for number, block in enumerate(self.blocks):
            holders = self.having(number, images)
            if holders != block.holders:
                self.note(number, f"right on {sorted(holders)}")
                block.touched |= by_server
            if by_server and block.holders and not holders:
                self.check_last_copy_gone(number)
            block.holders = holders
            if block.spoiled and len(holders) < len(images):
                block.contested |= self.is_contested(number, images)
            self.loss_is_possible |= block.spoiled and (block.crashed or block.in_doubt)

    def apply_exceptions(self, usable: Collection[str], in_sync: Collection[str]) -> None:
        for number, block in enumerate(self.blocks):
            if block.exempt:
                continue
            if block.in_doubt and block.holders.isdisjoint(usable):
                block.exempt = True
                self.note(number, "in doubt, and wrong on all legs in use")
            elif block.weak and block.holders.isdisjoint(in_sync):
                block.exempt = True
                self.note(number, "without a sure checksum, and wrong on all legs in sync")
