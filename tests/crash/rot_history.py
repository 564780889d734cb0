# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""One history of a mirror with checksums: random acts of a client, the user and the disks.

rot_files.py, rot_disks.py and rot_machines.py add what the legs are, and what else can happen to
them.  The seed decides the acts, but not how far the server's background work has come at each.
"""

import errno
import os
import random
import time
from abc import ABC, abstractmethod
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from typing import Any

import nbd

from rot_model import BLOCK, ZEROES, Model, Violation, block_of
from rot_server import PATIENCE, Programs, Server

SECTOR = 512
HOT_BLOCKS = 24  # most acts go to these, so that they meet

Acts = dict[Callable[[], None], int]  # with their weights


class History(ABC):
    blocks = 256
    steps = 80

    def __init__(self, seed: int, programs: Programs, counts: Counter[str]) -> None:
        self.random = random.Random(seed)
        self.programs = programs
        self.server = Server(programs)
        self.counts = counts
        self.cleanup = ExitStack()
        self.model = Model(self.blocks)
        self.hot = self.random.sample(range(self.blocks), HOT_BLOCKS)
        self.legs: list[str] = []
        self.away: set[str] = set()  # members that the server cannot reach
        self.replaced: str | None = None  # a leg that the server is to remove
        self.status: dict[str, Any] = {}

    @abstractmethod
    def create(self) -> None:
        """A mirror of zeroes, which is served."""

    @abstractmethod
    def start(self) -> None: ...

    @abstractmethod
    def own_acts(self) -> Acts: ...

    @abstractmethod
    def name_of(self, leg: dict[str, Any]) -> str:
        """Of a leg in the status, as in self.legs."""

    @abstractmethod
    def medium_of(self, leg: str) -> tuple[str, int]:
        """The file that has the leg, and the byte at which it begins there."""

    def say(self, text: str) -> None:
        with self.programs.log.open("a") as log:
            print(f"step {self.model.step}: {text}", file=log)

    def control(self, *arguments: str, statuses: Sequence[int] = (0,)) -> None:
        self.say("dmioctl " + " ".join(arguments))
        self.server.control(*arguments, statuses=statuses)

    def choose_block(self) -> int:
        if self.random.random() < 0.8:
            return self.random.choice(self.hot)
        return self.random.randrange(self.blocks)

    def choose_range(self) -> range:
        first = self.choose_block()
        return range(first, min(first + self.random.choice((1, 1, 1, 2, 5, 20)), self.blocks))

    # Legs

    def legs_in(self, *states: str) -> list[str]:
        return [name for leg in self.status["legs"]
                if leg["state"] in states and (name := self.name_of(leg)) not in self.away]

    def usable_legs(self) -> set[tuple[str, str]]:
        """With the time at which the state began."""
        usable = self.legs_in("in sync", "recovering")
        return {(name, leg["since"]) for leg in self.status["legs"]
                if (name := self.name_of(leg)) in usable}

    def number_of(self, name: str) -> str:
        return next(str(leg["number"]) for leg in self.status["legs"] if self.name_of(leg) == name)

    def can_do_without(self, member: str) -> bool:
        return bool(len(set(self.legs_in("in sync")) - {member}) >= self.status["quorum"])

    def image_of(self, leg: str) -> bytes:
        path, offset = self.medium_of(leg)
        with open(path, "rb", buffering=0) as file:
            return os.pread(file.fileno(), self.blocks * BLOCK, offset)

    def images(self) -> dict[str, bytes]:
        return {leg: self.image_of(leg) for leg in self.legs}

    def see_legs(self) -> None:
        images = self.images()
        self.hear_reports()
        self.model.look(images, by_server=True)

    def hear_reports(self) -> None:
        for offset, end in self.server.new_reports():
            self.model.report(offset, end)

    @contextmanager
    def behind_its_back(self) -> Iterator[None]:
        with self.server.frozen():
            self.see_legs()
            yield
            self.model.look(self.images(), by_server=False)
            self.apply_exceptions()

    def put(self, leg: str, number: int, data: bytes, how: str) -> None:
        """It is the disk that does this, so the file keeps its time."""
        path, offset = self.medium_of(leg)
        before = os.stat(path)
        with open(path, "r+b", buffering=0) as file:
            os.pwrite(file.fileno(), data, offset + number * BLOCK)
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        self.say(f"block {number} of {leg}: {how}")
        self.model.spoil(number, f"{leg}: {how}")

    def forget_leg(self, leg: str) -> None:
        with self.behind_its_back():
            self.legs.remove(leg)

    def look(self) -> None:
        self.status = self.server.status()
        with self.server.frozen():
            self.see_legs()
        if self.replaced and self.replaced not in map(self.name_of, self.status["legs"]):
            self.forget_leg(self.replaced)
            self.replaced = None
        self.apply_exceptions()

    def apply_exceptions(self) -> None:
        self.model.apply_exceptions(self.legs_in("in sync", "recovering"), self.legs_in("in sync"))

    # The client

    def read_block(self, number: int) -> bytes | None:
        try:
            return bytes(self.server.client.pread(BLOCK, number * BLOCK))
        except nbd.Error as error:
            if error.errnum != errno.EIO:
                raise
            return None

    def check_reads(self, numbers: Sequence[int]) -> None:
        self.look()
        before = self.usable_legs()
        answers = [self.read_block(number) for number in numbers]
        self.hear_reports()
        self.status = self.server.status()
        usable = [leg for leg, _ in before & self.usable_legs()]
        self.model.apply_exceptions(usable, self.legs_in("in sync"))
        for number, data in zip(numbers, answers):
            self.counts["blocks read: " + self.model.check_read(number, data, usable)] += 1
        if self.server.reports and not self.server.status()["integrity"]["unverified"]:
            raise Violation("the status does not count what the server has reported")

    def read(self) -> None:
        self.say("reads")
        self.check_reads([self.choose_block() for _ in range(self.random.choice((2, 8, 40)))])

    def read_range(self) -> None:
        """In one request, which fails if any of its blocks does."""
        numbers = self.choose_range()
        self.say(f"read of {numbers}")
        try:
            data = bytes(self.server.client.pread(len(numbers) * BLOCK, numbers[0] * BLOCK))
        except nbd.Error:
            if all(self.model.blocks[n].is_readable and len(self.model.blocks[n].holders)
                   == len(self.legs) for n in numbers):
                raise
            return
        self.look()
        for i, number in enumerate(numbers):
            self.model.check_read(number, block_of(data, i), ())

    def request(self, send: Callable[[], None]) -> bool:
        """False if the server reports a loss, which is a crash to the client."""
        try:
            send()
        except nbd.Error:
            if not self.model.may_report_loss():
                raise
            self.say("a loss is reported")
            self.counts["losses"] += 1
            self.model.crash()
            return False
        return True

    def mark_flushed(self, numbers: Sequence[int]) -> None:
        images = self.images()
        for number in numbers:
            self.model.flushed(number, images)

    def flush(self) -> None:
        self.say("flush")
        if self.request(self.server.client.flush):
            self.mark_flushed(list(self.model.unflushed()))

    def write_blocks(self, numbers: range, zero: bool = False, lossy: Sequence[str] = ()) -> None:
        """The disks of the legs in lossy do not do it."""
        client, offset, length = self.server.client, numbers[0] * BLOCK, len(numbers) * BLOCK
        data = bytes(length) if zero else self.random.randbytes(length)
        flags = self.random.choice((0, 0, nbd.CMD_FLAG_FUA))
        before = self.images()
        self.say(f"{'zero' if zero else 'write'} of {numbers}{' with FUA' if flags else ''}")
        for i, number in enumerate(numbers):
            self.model.write(number, block_of(data, i))
        if not self.request(lambda: client.zero(length, offset, flags) if zero
                            else client.pwrite(data, offset, flags)):
            return
        for number in numbers:
            self.model.acknowledged(number)
        if flags:
            self.mark_flushed(numbers)
        with self.behind_its_back():
            for leg in lossy:
                for number in numbers:
                    self.put(leg, number, block_of(before[leg], number), "the write is lost")

    def write(self) -> None:
        self.write_blocks(self.choose_range(), zero=self.random.random() < 0.1)
        if self.random.random() < 0.5:
            self.flush()

    def write_part(self) -> None:
        """The rest of the block must not come from a leg that has it wrong."""
        number = self.choose_block()
        block = self.model.blocks[number]
        if not block.is_readable or block.holders.isdisjoint(self.legs_in("in sync")):
            return
        at, data = self.random.randrange(0, BLOCK, SECTOR), self.random.randbytes(SECTOR)
        self.say(f"write of a sector of block {number}")
        self.model.write(number, block.value[:at] + data + block.value[at + SECTOR:])
        self.request(lambda: self.server.client.pwrite(data, number * BLOCK + at))

    # The disks

    def choose_legs(self) -> list[str]:
        most = self.random.choice((1, 1, 1, len(self.legs) - 1, len(self.legs)))
        return self.random.sample(self.legs, max(most, 1))

    def lose_write(self) -> None:
        self.write_blocks(self.choose_range(), lossy=self.choose_legs())
        if self.random.random() < 0.8:
            self.flush()

    def rot(self) -> None:
        with self.behind_its_back():
            images = self.images()
            for _ in range(self.random.choice((1, 2, 6))):
                number, bit = self.choose_block(), self.random.randrange(BLOCK * 8)
                how = self.random.choice(("bit", "garbage", "zeroes", "old", "misplaced"))
                for leg in self.choose_legs():
                    flipped = bytearray(block_of(images[leg], number))
                    flipped[bit // 8] ^= 1 << bit % 8
                    data = {"bit": bytes(flipped), "garbage": self.random.randbytes(BLOCK),
                            "zeroes": ZEROES, "old": self.model.blocks[number].previous,
                            "misplaced": block_of(images[leg], number - 1 if number else 1)}[how]
                    if data != self.model.blocks[number].value:
                        self.put(leg, number, data, how)

    # Starts

    def stop(self) -> None:
        self.say("stop")
        self.server.stop()
        self.mark_flushed(list(self.model.unflushed()))
        self.see_legs()
        self.model.stop()

    def kill(self) -> None:
        """Half of the time with writes in flight."""
        for number in {self.choose_block() for _ in range(self.random.choice((0, 4)))}:
            self.say(f"write of block {number} begins")
            data = self.random.randbytes(BLOCK)
            self.model.write(number, data)
            self.server.client.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(data)),
                                          number * BLOCK)
        time.sleep(self.random.choice((0, 0.0002, 0.002)))
        self.say("kill -9")
        self.server.kill()
        self.see_legs()
        self.model.crash()

    def restart(self, end: Callable[[], None]) -> None:
        end()
        if self.random.random() < 0.5:
            self.rot()
        self.model.start()
        self.start()

    def stop_and_start(self) -> None:
        self.restart(self.stop)

    def crash(self) -> None:
        for _ in range(self.random.choice((1, 1, 2))):
            self.restart(self.kill)

    # Commands

    def fail(self) -> None:
        legs = [leg for leg in self.legs_in("recovering", "in sync") if self.can_do_without(leg)]
        if legs and not self.replaced:
            self.model.lose_member()
            self.control("fail", self.number_of(self.random.choice(legs)))

    def failed_legs(self) -> list[str]:
        return [name for leg in self.status["legs"]
                if leg["by_user"] and (name := self.name_of(leg)) not in self.away]

    def add(self) -> None:
        if self.failed_legs():
            self.control("add", *self.random.choice(([], [], ["--full"])),
                         self.number_of(self.random.choice(self.failed_legs())))

    def set_rate(self) -> None:
        self.control("rate", self.random.choice(("none", "64K", "1M")))

    def wait(self) -> None:
        self.control("rate", "none")
        for leg in self.failed_legs():
            if leg != self.replaced:
                self.control("add", self.number_of(leg))
        self.control("wait", "--timeout", str(PATIENCE))
        self.look()
        self.model.mirrored()

    def scrub(self) -> None:
        self.wait()
        self.control("scrub", "start", *self.random.choice(([], ["--repair"])), "--wait",
                     "--timeout", str(PATIENCE), statuses=(0, 2))

    def idle(self) -> None:
        """Now and then so long that the server finds chunks idle."""
        time.sleep(4.5 if self.random.random() < 0.02 else 0.02)

    # The whole

    def begin(self) -> None:
        self.create()
        self.control("wait", "--timeout", str(PATIENCE))
        self.look()
        self.write_blocks(range(self.blocks))
        self.flush()

    def end(self) -> None:
        """A scrub leaves each block that some leg has on all of them."""
        self.wait()
        self.check_reads(range(self.blocks))
        self.wait()
        self.control("scrub", "start", "--repair", "--wait", "--timeout", str(PATIENCE),
                     statuses=(0, 2))
        self.look()
        self.stop()
        for number, block in enumerate(self.model.blocks):
            is_partly_right = 0 < len(block.holders) < len(self.legs)
            if is_partly_right and block.is_readable:
                raise self.model.violation(number, "is not repaired by a scrub")

    def run(self, most_steps: int) -> None:
        acts = {self.write: 20, self.write_part: 4, self.flush: 3, self.read: 12,
                self.read_range: 3, self.rot: 14, self.lose_write: 6, self.crash: 7,
                self.stop_and_start: 4, self.fail: 5, self.add: 6, self.set_rate: 2, self.wait: 2,
                self.scrub: 1, self.idle: 3} | self.own_acts()
        try:
            self.begin()
            for self.model.step, act in enumerate(self.random.choices(
                    list(acts), list(acts.values()), k=min(self.steps, most_steps)), 1):
                self.look()
                self.counts[act.__name__] += 1
                act()
            self.look()
            self.end()
        except nbd.Error as error:
            raise Violation(f"a request fails: {error}") from error
        finally:
            self.server.kill()
            self.cleanup.close()
