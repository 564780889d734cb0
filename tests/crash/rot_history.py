# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""One history of a mirror with checksums: random acts of a client, the user and the disks.

Each leg is a file in a directory of its own, which stands for its disk.  The seed decides the acts,
but not how far the server's background work has come at each.
"""

import errno
import os
import random
import shutil
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import nbd

from rot_model import BLOCK, ZEROES, Model, Violation, block_of
from rot_server import PATIENCE, Refused, Server

BLOCKS = 256
SECTOR = 512
MOST_LEGS = 4
MOST_LOGS = 3
HOT_BLOCKS = 24  # most acts go to these, so that they meet


def name_of(spec: str) -> str:
    return os.path.relpath(spec)


def legs_in(status: dict[str, Any], *states: str) -> list[str]:
    return [name_of(leg["spec"]) for leg in status["legs"] if leg["state"] in states]


def usable_legs(status: dict[str, Any]) -> set[tuple[str, str]]:
    """With the time at which the state began."""
    return {(name_of(leg["spec"]), leg["since"]) for leg in status["legs"]
            if leg["state"] in ("in sync", "recovering")}


class History:
    def __init__(self, seed: int, server: Server, counts: Counter[str]) -> None:
        self.random = random.Random(seed)
        self.server = server
        self.counts = counts
        self.model = Model(BLOCKS)
        self.hot = self.random.sample(range(BLOCKS), HOT_BLOCKS)
        self.places = 0
        self.legs: list[str] = []
        self.logs: list[str] = []  # none: the copies are beside the legs
        self.replaced: str | None = None  # a leg that the server is to remove
        self.status: dict[str, Any] = {}

    def say(self, text: str) -> None:
        with self.server.log.open("a") as log:
            print(f"step {self.model.step}: {text}", file=log)

    def control(self, *arguments: str, statuses: Sequence[int] = (0,)) -> None:
        self.say("dmioctl " + " ".join(arguments))
        self.server.control(*arguments, statuses=statuses)

    def choose_block(self) -> int:
        if self.random.random() < 0.8:
            return self.random.choice(self.hot)
        return self.random.randrange(BLOCKS)

    def choose_range(self) -> range:
        first = self.choose_block()
        return range(first, min(first + self.random.choice((1, 1, 1, 2, 5, 20)), BLOCKS))

    # Files

    def new_place(self, name: str) -> str:
        self.places += 1
        os.mkdir(f"disk{self.places}")
        return f"disk{self.places}/{name}"

    def new_leg(self, empty: bool) -> str:
        path = self.new_place("leg.img")
        Path(path).write_bytes(b"" if empty else self.random.randbytes(BLOCKS * BLOCK))
        os.truncate(path, BLOCKS * BLOCK)
        if empty:
            self.model.add_empty_leg()
        self.legs.append(path)
        return path

    def images(self) -> dict[str, bytes]:
        return {leg: Path(leg).read_bytes() for leg in self.legs}

    @contextmanager
    def behind_its_back(self) -> Iterator[None]:
        with self.server.frozen():
            self.model.look(self.images(), by_server=True)
            yield
            self.model.look(self.images(), by_server=False)

    def put(self, leg: str, number: int, data: bytes, how: str) -> None:
        """It is the disk that does this, so the file keeps its time."""
        before = os.stat(leg)
        with open(leg, "r+b", buffering=0) as file:
            os.pwrite(file.fileno(), data, number * BLOCK)
        os.utime(leg, ns=(before.st_atime_ns, before.st_mtime_ns))
        self.say(f"block {number} of {leg}: {how}")
        self.model.spoil(number, f"{leg}: {how}")

    def forget_leg(self, leg: str) -> None:
        with self.behind_its_back():
            self.legs.remove(leg)

    def look(self) -> None:
        self.status = self.server.status()
        with self.server.frozen():
            self.model.look(self.images(), by_server=True)
        if self.replaced and all(name_of(leg["spec"]) != self.replaced
                                 for leg in self.status["legs"]):
            self.forget_leg(self.replaced)
            self.replaced = None
        self.model.apply_exceptions(legs_in(self.status, "in sync", "recovering"))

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
        before = usable_legs(self.status)
        answers = [self.read_block(number) for number in numbers]
        usable = [leg for leg, _ in before & usable_legs(self.server.status())]
        self.model.apply_exceptions(usable)
        for number, data in zip(numbers, answers):
            self.model.check_read(number, data, usable)
            promised = self.model.blocks[number].is_promised
            self.counts["blocks read, " + ("exempt" if not promised else
                                           "lost" if data is None else "right")] += 1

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
            if all(self.model.blocks[n].is_promised and len(self.model.blocks[n].holders)
                   == len(self.legs) and not self.model.blocks[n].by_chance for n in numbers):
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
        if not block.is_promised or block.by_chance or block.holders.isdisjoint(
                legs_in(self.status, "in sync")):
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

    def start(self, *more: str) -> None:
        arguments = [*self.random.sample(self.legs, len(self.legs)), *more,
                     *("log=" + log for log in self.logs),
                     *self.random.choice(([], ["resync-rate=64K"])),
                     *self.random.choice(([], ["read=first"]))]
        self.say("start " + " ".join(arguments))
        self.model.start()
        try:
            self.server.start(arguments)
        except Refused as refusal:
            # The replace may have ended since the last status.
            if not self.replaced or f"{self.replaced}' is not a leg" not in str(refusal):
                raise
            self.forget_leg(self.replaced)
            self.replaced = None
            self.start(*more)

    def stop(self) -> None:
        self.say("stop")
        self.server.stop()
        self.mark_flushed(list(self.model.unflushed()))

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
        self.model.crash()

    def restart(self, end: Callable[[], None]) -> None:
        end()
        if self.random.random() < 0.5:
            self.rot()
        self.start()

    def stop_and_start(self) -> None:
        self.restart(self.stop)

    def crash(self) -> None:
        for _ in range(self.random.choice((1, 1, 2))):
            self.restart(self.kill)

    def lose_disk(self) -> None:
        """Only if a leg in sync is left, and a whole copy of the log and of the checksums."""
        in_sync = legs_in(self.status, "in sync")
        if self.replaced or len(in_sync) < 2 or self.status["integrity"]["copies"] < 2:
            return
        self.random.choice((self.kill, self.kill, self.stop))()
        dead = [self.random.choice(in_sync)]
        self.forget_leg(dead[0])
        if self.logs:
            dead.append(self.logs.pop(self.random.randrange(len(self.logs))))
        self.say(f"the disks of {dead} die")
        self.counts["dead disks"] += 1
        for path in dead:
            shutil.rmtree(os.path.dirname(path))
        self.model.start_degraded()
        self.start("degraded=yes")
        self.control("remove", next(str(leg["number"]) for leg in self.server.status()["legs"]
                                    if leg["state"] == "missing"))

    # Commands

    def fail(self) -> None:
        in_sync = legs_in(self.status, "in sync")
        legs = legs_in(self.status, "recovering") + (in_sync if len(in_sync) > 1 else [])
        if legs and not self.replaced:
            self.control("fail", self.random.choice(legs))

    def failed_legs(self) -> list[str]:
        return [name_of(leg["spec"]) for leg in self.status["legs"] if leg["by_user"]]

    def add(self) -> None:
        if self.failed_legs():
            self.control("add", *self.random.choice(([], [], ["--full"])),
                         self.random.choice(self.failed_legs()))
        elif len(self.legs) < 3:
            self.control("add", "--overwrite", self.new_leg(self.random.random() < 0.5))

    def replace(self) -> None:
        if not self.replaced and len(self.legs) < MOST_LEGS:
            self.replaced = self.random.choice(self.legs)
            self.control("replace", "--overwrite", self.replaced,
                         self.new_leg(self.random.random() < 0.5))

    def change_logs(self) -> None:
        if 0 < len(self.logs) < self.random.choice((2, MOST_LOGS)):
            self.logs.append(self.new_place("copy.dmlog"))
            self.control("log", "add", self.logs[-1])
        elif len(self.logs) > 1:
            log = self.random.choice(self.logs)
            try:
                self.control("log", "remove", log)
                self.logs.remove(log)
            except Refused as refusal:
                # The only whole copy of the checksums may be there.
                integrity = self.status["integrity"]
                if integrity["copies"] > 1 or "checksums" not in str(refusal):
                    raise

    def set_rate(self) -> None:
        self.control("rate", self.random.choice(("none", "64K", "1M")))

    def wait(self) -> None:
        self.control("rate", "none")
        for leg in self.failed_legs():
            if leg != self.replaced:
                self.control("add", leg)
        self.control("wait", "--timeout", str(PATIENCE))

    def scrub(self) -> None:
        self.wait()
        self.look()
        in_sync = legs_in(self.status, "in sync")
        self.control("scrub", "start", *self.random.choice(([], ["--repair"])), "--wait",
                     "--timeout", str(PATIENCE), statuses=(0, 2))
        self.look()
        self.model.scrubbed(in_sync)

    def idle(self) -> None:
        """Now and then so long that the server finds chunks idle."""
        time.sleep(4.5 if self.random.random() < 0.02 else 0.02)

    # The whole

    def begin(self) -> None:
        for _ in range(self.random.choice((2, 2, 3))):
            self.new_leg(empty=True)
        self.logs = [self.new_place("copy.dmlog") for _ in range(self.random.choice((0, 0, 1, 2)))]
        self.start("init=clean", "integrity=on", self.random.choice(("chunk=64K", "chunk=256K")))
        self.control("wait", "--timeout", str(PATIENCE))
        self.write_blocks(range(BLOCKS))
        self.flush()

    def end(self) -> None:
        """A scrub leaves each block that some leg has on all of them."""
        self.wait()
        self.check_reads(range(BLOCKS))
        self.wait()
        self.control("scrub", "start", "--repair", "--wait", "--timeout", str(PATIENCE),
                     statuses=(0, 2))
        self.look()
        self.stop()
        for number, block in enumerate(self.model.blocks):
            is_partly_right = 0 < len(block.holders) < len(self.legs)
            if is_partly_right and block.is_promised and not block.by_chance:
                raise self.model.violation(number, "is not repaired by a scrub")

    def run(self, steps: int) -> None:
        acts = {self.write: 20, self.write_part: 4, self.flush: 3, self.read: 12,
                self.read_range: 3, self.rot: 14, self.lose_write: 6, self.crash: 7,
                self.stop_and_start: 4, self.lose_disk: 1, self.fail: 5, self.add: 6,
                self.replace: 1, self.change_logs: 2, self.set_rate: 2, self.wait: 2,
                self.scrub: 1, self.idle: 3}
        try:
            self.begin()
            for self.model.step, act in enumerate(
                    self.random.choices(list(acts), list(acts.values()), k=steps), 1):
                self.look()
                self.counts[act.__name__] += 1
                act()
            self.look()
            self.end()
        except nbd.Error as error:
            raise Violation(f"a request fails: {error}") from error
        finally:
            self.server.kill()
