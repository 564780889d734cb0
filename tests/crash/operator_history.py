# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""One history of an operator who mistreats all legs but one, which was in sync.

So no exception of sim/operator-oracle.c applies, and these promises hold:

1. Each line that has worked, and names that leg, starts the mirror; with degraded=yes if a copy of
   the log is missing.  So does that leg alone.
2. Flushed data is served right: at once, and later by each leg that is called in sync.
3. A copy of the mirror serves the data, and never writes the original.
4. A leg of another mirror is never written, nor is anything with readonly=yes.
"""

import random
import time
from collections import Counter
from collections.abc import Iterable, Sequence
from pathlib import Path

import nbd

from operator_shelf import SIZE, SLOTS, Disks, Files, run
from rot_model import Violation
from rot_server import PATIENCE, Refused, Server

BLOCK = 4096
SERVERS = 4


class History:
    def __init__(self, seed: int, server: Server, shelf: Files, counts: Counter[str]) -> None:
        self.random = random.Random(seed)
        self.server, self.shelf, self.counts = server, shelf, counts
        # Each block follows one that never changes, which is the one that samples find.
        self.flushed = {at * SIZE // 8 + BLOCK: bytes(BLOCK) for at in range(8)}
        self.members = set(range(self.random.choice((2, 2, 3))))
        self.in_sync: set[int] = set()
        self.lines: list[set[int]] = []
        self.backups: list[tuple[int, Path]] = []
        self.vouched = 0
        self.mistreated: set[int] = set()
        self.log_missing = self.crashed = self.has_blank = False
        self.stranger: tuple[int, list[object]] | None = None

    def say(self, what: str, *details: object) -> None:
        self.counts[what] += 1
        with self.server.programs.log.open("a") as log:
            print("****", what, *details, file=log)

    def chance(self, percent: int) -> bool:
        return self.random.randrange(100) < percent

    def pick(self, slots: Iterable[int]) -> int:
        return self.random.choice(sorted(slots))

    def name(self, slot: int) -> str:
        return str(self.shelf.path(slot))

    def fingerprints(self) -> list[object]:
        return [self.shelf.fingerprint(slot) for slot in range(SLOTS)]

    # A server

    def start(self, slots: Iterable[int], *options: str) -> None:
        line = [self.name(slot) for slot in sorted(slots)]
        self.random.shuffle(line)
        self.say("start", *line, *options)
        self.server.start([*line, "read=first", *options])

    def look(self) -> bool:
        """True if no leg is still being compared or replaced."""
        status = self.server.status()["legs"]
        legs = {self.shelf.slot_of(leg["spec"]): leg["state"]
                for leg in status if "not found" not in leg["spec"]}
        if any(leg.get("replaces") is not None for leg in status):
            return False
        self.members = set(legs)
        self.in_sync = {slot for slot in legs if legs[slot] == "in sync"}
        if self.members not in self.lines:
            self.lines.append(set(self.members))
        return all(state in ("in sync", "failed", "missing") for state in legs.values())

    def settle(self) -> None:
        end = time.monotonic() + PATIENCE
        while not self.look():
            if time.monotonic() > end:
                raise Violation("a leg does not come in sync")
            time.sleep(0.02)

    def write(self) -> None:
        for at in self.random.sample(sorted(self.flushed), 3):
            self.flushed[at] = self.random.randbytes(BLOCK)
            self.server.client.pwrite(self.flushed[at], at)
        self.server.client.flush()

    def read(self) -> None:
        for at, data in self.flushed.items():
            try:
                if self.server.client.pread(BLOCK, at) != data:
                    raise Violation(f"wrong data at {at}")
            except nbd.Error as error:
                raise Violation(f"no data at {at}: {error}") from error

    def command(self, *arguments: str) -> None:
        self.say("dmioctl " + arguments[0], *arguments[1:])
        self.server.control(*arguments)

    def add_again(self, slot: int) -> None:
        """A file that was mistreated may be foreign, until the user says otherwise."""
        try:
            self.command("add", self.name(slot))
        except Refused as refusal:
            advice = [flag for flag in ("--full", "--overwrite") if flag in str(refusal)]
            if not advice or slot not in self.mistreated:
                raise
            self.command("add", advice[0], self.name(slot))

    def change_legs(self) -> None:
        free = set(range(SLOTS)) - self.members - {self.stranger[0] if self.stranger else -1}
        if len(self.in_sync) < 2:
            return
        leg = self.name(self.pick(self.in_sync))
        if not free or self.chance(50):
            self.command("fail", leg)
            self.read()
            return
        new = self.pick(free)
        self.shelf.blank(new)
        self.command("replace", leg, self.name(new))

    def serve(self) -> None:
        self.read()
        self.settle()
        for slot in sorted(self.members - self.in_sync):
            if self.stranger is None and self.chance(70):
                self.add_again(slot)
        self.settle()
        self.write()
        if self.chance(60):
            self.change_legs()
        self.settle()
        self.write()
        self.read()
        self.crashed = self.chance(40)
        self.say("kill -9" if self.crashed else "stop")
        if self.crashed:
            self.server.kill()
        else:
            self.server.stop()
        self.log_missing = False

    # Between two servers

    def back_up(self) -> None:
        for slot in sorted(self.members):
            self.backups.append((slot, Path(f"backup{len(self.backups)}")))
            self.shelf.save(*self.backups[-1])

    def restore(self, slot: int) -> None:
        """Into the same file and with the time of now, the lease would hide it after a crash."""
        options = self.random.choice((["-a"], ["--remove-destination"],
                                      ["-a", "--remove-destination"], ["-a"] * self.crashed))
        old, saved = self.random.choice(self.backups)
        label = self.chance(50)
        self.say("restore", saved, "of", old, "to", slot, "with its label" * label, *options)
        self.shelf.restore(saved, slot, label, options)
        self.log_missing |= label or isinstance(self.shelf, Disks)

    def blank(self, slot: int) -> None:
        label = self.chance(50) or isinstance(self.shelf, Disks)
        self.say("blank", slot, "with its label" * label)
        self.shelf.blank(slot, label)
        self.has_blank = True
        self.log_missing |= label

    def touch(self, slot: int) -> None:
        self.say("touch", slot)
        self.shelf.touch(slot)

    def swap(self, slot: int) -> None:
        self.say("swap", slot, self.vouched)
        self.shelf.swap(slot, self.vouched)
        self.mistreated.add(self.vouched)
        self.vouched = slot

    def bring_stranger(self, slot: int) -> None:
        self.say("a leg of another mirror", slot)
        self.shelf.blank(slot)
        self.server.start([self.name(slot), "init=clean", *self.shelf.first_start])
        self.server.client.pwrite(self.random.randbytes(SIZE), 0)
        self.server.stop()
        self.stranger = slot, self.shelf.fingerprint(slot)
        self.log_missing = True

    def move_directory(self, _: int) -> None:
        """A blank disk under a new name has never been a member, and a start refuses it (M2)."""
        if isinstance(self.shelf, Disks) and self.has_blank:
            return
        self.say("the directory is moved")
        self.shelf.directory = self.shelf.directory.rename(f"{self.shelf.directory}-moved")
        self.lines = [set(self.members)]

    def mistreat(self) -> None:
        self.vouched = self.pick(self.in_sync)
        others = self.members - {self.vouched}
        if others and self.stranger is None:
            act = self.random.choice((self.restore, self.restore, self.restore, self.blank,
                                      self.touch, self.swap, self.bring_stranger,
                                      self.move_directory))
            self.mistreated |= others
            act(self.pick(others))
        self.log_missing |= self.in_sync != self.members

    def start_again(self, *options: str) -> None:
        line = self.random.choice([line for line in self.lines if self.vouched in line])
        if self.chance(30):
            line = {self.vouched}
        try:
            self.start(line, *options)
        except Refused:
            if not self.log_missing:
                raise
            self.start(self.members, "degraded=yes", *options)

    def only_read(self) -> None:
        before = self.fingerprints()
        self.start_again("readonly=yes")
        self.read()
        self.server.stop()
        if self.fingerprints() != before:
            raise Violation("readonly=yes has written something")

    def start_copy(self) -> None:
        before, original = self.fingerprints(), self.shelf.directory
        self.say("a copy is started")
        self.shelf.directory = Path("copy").absolute()
        run("cp", "-a", original, self.shelf.directory)
        self.start(self.members if self.chance(50) else {self.pick(self.members)})
        self.read()
        self.write()
        self.server.stop()
        self.shelf.directory = original
        if self.fingerprints() != before:
            raise Violation("a copy has written its original")

    def create(self) -> None:
        for slot in self.members:
            self.shelf.blank(slot)
        options: Sequence[str] = ("init=clean", "chunk=64K", *self.shelf.first_start)
        self.start(self.members, *options, *["integrity=on"] * self.chance(30))
        for at in self.flushed:
            self.server.client.pwrite(b"\1" * BLOCK, at - BLOCK)
        self.write()
        self.look()
        self.server.stop()

    def run(self) -> None:
        self.create()
        self.back_up()
        self.start(self.members)
        for _ in range(SERVERS):
            self.serve()
            if not self.crashed and self.chance(50):
                self.back_up()
            self.mistreat()
            if self.chance(20):
                self.only_read()
            self.start_again()
        self.read()
        self.settle()
        self.server.stop()
        if self.stranger and self.shelf.fingerprint(self.stranger[0]) != self.stranger[1]:
            raise Violation("a leg of another mirror was written")
        if self.in_sync == self.members and not isinstance(self.shelf, Disks):
            self.start_copy()
