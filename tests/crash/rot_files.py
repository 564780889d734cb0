# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""A history on files that a command line names, with legs and copies of the log that come and go.

Each is in a directory of its own, which stands for its disk.
"""

import os
import shutil
from collections import Counter
from pathlib import Path
from typing import Any

from rot_history import Acts, History
from rot_model import BLOCK
from rot_server import Programs, Refused

MOST_LEGS = 4
MOST_LOGS = 3


class Files(History):
    def __init__(self, seed: int, programs: Programs, counts: Counter[str]) -> None:
        super().__init__(seed, programs, counts)
        self.places = 0
        self.logs: list[str] = []  # none: the copies are beside the legs
        self.journal = [f"journal={programs.memory}/journal"] if seed % 2 else []

    def own_acts(self) -> Acts:
        return {self.lose_disk: 1, self.replace: 1, self.change_logs: 2}

    def name_of(self, leg: dict[str, Any]) -> str:
        return os.path.relpath(leg["spec"])

    def medium_of(self, leg: str) -> tuple[str, int]:
        return leg, 0

    def new_place(self, name: str) -> str:
        self.places += 1
        os.mkdir(f"disk{self.places}")
        return f"disk{self.places}/{name}"

    def new_leg(self, empty: bool) -> str:
        path = self.new_place("leg.img")
        Path(path).write_bytes(b"" if empty else self.random.randbytes(self.blocks * BLOCK))
        os.truncate(path, self.blocks * BLOCK)
        if empty:
            self.model.add_empty_leg()
        self.legs.append(path)
        self.model.lose_member()
        return path

    def create(self) -> None:
        for _ in range(self.random.choice((2, 2, 3))):
            self.new_leg(empty=True)
        self.logs = [self.new_place("copy.dmlog") for _ in range(self.random.choice((0, 0, 1, 2)))]
        self.start("init=clean", "integrity=on", self.random.choice(("chunk=64K", "chunk=256K")))

    def start(self, *more: str, is_shuffled: bool = True) -> None:
        if is_shuffled:
            self.random.shuffle(self.legs)
        arguments = [*self.legs, *more, *self.journal, *("log=" + log for log in self.logs),
                     *self.random.choice(([], ["resync-rate=64K"])),
                     *self.random.choice(([], ["read=first"]))]
        self.say("start " + " ".join(arguments))
        try:
            self.server.start(arguments)
        except Refused as refusal:
            # The replace may have ended since the last status.
            if not self.replaced or f"{self.replaced}' is not a leg" not in str(refusal):
                raise
            self.forget_leg(self.replaced)
            self.replaced = None
            self.start(*more)

    def lose_disk(self) -> None:
        """Only if a leg in sync is left, and a whole copy of the log and of the checksums."""
        in_sync = self.legs_in("in sync")
        if self.replaced or len(in_sync) < 2 or self.status["integrity"]["copies"] < 2:
            return
        if self.random.random() < 0.67:
            self.kill()
            self.model.doubt_dirty_chunks()
        else:
            self.stop()
        dead = [self.random.choice(in_sync)]
        self.forget_leg(dead[0])
        if self.logs:
            dead.append(self.logs.pop(self.random.randrange(len(self.logs))))
            self.model.weaken()
        self.say(f"the disks of {dead} die")
        self.counts["dead disks"] += 1
        for path in dead:
            shutil.rmtree(os.path.dirname(path))
        # The first leg in sync is the source, and the others may count as stale.
        self.random.shuffle(self.legs)
        self.legs.sort(key=lambda leg: leg not in in_sync)
        self.model.lose_member()
        self.model.apply_exceptions(self.legs_in("in sync", "recovering"), self.legs[:1])
        self.model.start()
        self.start("degraded=yes", is_shuffled=False)
        self.control("remove", next(str(leg["number"]) for leg in self.server.status()["legs"]
                                    if leg["state"] == "missing"))

    def add(self) -> None:
        if self.failed_legs():
            super().add()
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
