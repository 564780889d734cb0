# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""What histories share whose mirror 'dmioctl create' has made, with its defaults."""

import time
from abc import abstractmethod

from rot_history import Acts, History
from rot_model import Violation
from rot_server import PATIENCE


class Created(History):
    blocks = 512  # two chunks
    steps = 60

    @abstractmethod
    def members(self) -> list[str]: ...

    @abstractmethod
    def switch_off(self, member: str) -> None: ...

    @abstractmethod
    def switch_on(self, member: str) -> None: ...

    @abstractmethod
    def lose_cache(self, member: str) -> None:
        """As far as the mirror can tell.  Writes that are really lost are another act."""

    @abstractmethod
    def doubt_after_crash(self) -> None:
        """Tell the model what the members that are there cannot know (E7)."""

    def own_acts(self) -> Acts:
        return {self.crash: 4, self.fail: 2, self.add: 3, self.pull: 3, self.bring_back: 4,
                self.start_without: 3, self.crash_without: 3, self.cut_power: 2, self.wait: 3}

    def begin(self) -> None:
        """Most blocks are then older than any crash can cast doubt on."""
        super().begin()
        self.stop_and_start()

    def choose_victim(self) -> str | None:
        members = [member for member in self.members()
                   if member not in self.away and self.can_do_without(member)]
        return self.random.choice(members) if members else None

    def take_away(self, member: str) -> None:
        self.say(f"{member} goes away")
        self.model.lose_member()
        self.away.add(member)
        self.switch_off(member)

    def is_in_use(self, member: str) -> bool:
        return any(self.name_of(leg) == member and leg["state"] in ("in sync", "recovering")
                   for leg in self.server.status()["legs"])

    def pull(self) -> None:
        """Until the server has noticed, its status does not tell what else it can do without."""
        if member := self.choose_victim():
            self.take_away(member)
            self.write_blocks(self.choose_range())
            end = time.monotonic() + PATIENCE
            while self.is_in_use(member):
                if time.monotonic() > end:
                    raise Violation(f"{member} is away, and stays in use")
                time.sleep(0.05)

    def bring_back(self) -> None:
        for member in sorted(self.away):
            self.say(f"{member} is back")
            self.switch_on(member)
        self.away.clear()

    def start_without(self) -> None:
        def stop() -> None:
            self.stop()
            self.take_away(member)

        if member := self.choose_victim() or "":
            self.restart(stop)

    def crash_server(self, victim: str | None = None, is_power_cut: bool = False) -> None:
        def kill() -> None:
            self.kill()
            if victim:
                self.take_away(victim)
            if is_power_cut:
                self.say("the power is cut")
                for journal in self.programs.memory.glob("*/dmio/*@journal"):
                    journal.unlink()
                for member in sorted(set(self.members()) - self.away):
                    self.lose_cache(member)
            self.doubt_after_crash()

        self.restart(kill)

    def crash(self) -> None:
        for _ in range(self.random.choice((1, 1, 2))):
            self.crash_server()

    def crash_without(self) -> None:
        self.crash_server(self.choose_victim())

    def cut_power(self) -> None:
        self.crash_server(self.random.choice((None, self.choose_victim())), is_power_cut=True)

    def wait(self) -> None:
        self.bring_back()
        super().wait()
