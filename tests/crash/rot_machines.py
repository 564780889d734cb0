# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""A history on three machines, of which one may be a witness.  Hosts take the volume over in turn.

A machine is a leg server with a directory.  It dies by SIGKILL, alone or with the host.
"""

import os
import re
import shutil
import subprocess
import time
from collections import Counter
from contextlib import suppress
from pathlib import Path
from typing import Any

import nbd

from rot_created import Created
from rot_history import Acts
from rot_model import BLOCK, Violation
from rot_server import PATIENCE, Programs, reap

MACHINES = ["north", "south", "west"]
HOSTS = ["one", "two"]


def address_of(machine: str) -> str:
    return f"nbd+unix:///?socket={os.getcwd()}/{machine}.sock"


class Machines(Created):
    def __init__(self, seed: int, programs: Programs, counts: Counter[str]) -> None:
        super().__init__(seed, programs, counts)
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.host = HOSTS[0]
        self.restarted: set[str] = set()  # since the mirror was last whole and stopped in order
        self.has_lost_cache = False  # some machine, ever

    def own_acts(self) -> Acts:
        return super().own_acts() | {self.take_over: 2, self.replace_disk: 1}

    def members(self) -> list[str]:
        return MACHINES

    def name_of(self, leg: dict[str, Any]) -> str:
        return str(re.findall(r"/(\w+)\.sock", leg["spec"])[0])

    def medium_of(self, leg: str) -> tuple[str, int]:
        return leg + "/vol/leg.img", 0

    def can_do_without(self, member: str) -> bool:
        """The two others have to vote."""
        voters = [place["place"] for place in self.status["log"]["places"] if place["reachable"]]
        others = set(MACHINES) - {member}
        return (super().can_do_without(member) and others.isdisjoint(self.away)
                and all(any(f"/{other}.sock" in voter for voter in voters) for other in others))

    def switch_on(self, member: str) -> None:
        pid_file = Path(member + ".pid")
        pid_file.unlink(missing_ok=True)
        Path(member + ".sock").unlink(missing_ok=True)
        os.makedirs(member, exist_ok=True)
        with self.programs.log.open("ab") as log:
            process = self.processes[member] = subprocess.Popen(
                [*self.programs.nbdkit, "-f", "--exit-with-parent", "-U", member + ".sock", "-P",
                 pid_file, self.programs.leg_plugin, "dir=" + member],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        self.cleanup.callback(process.wait)
        self.cleanup.callback(process.kill)
        end = time.monotonic() + PATIENCE
        while not pid_file.exists():
            if process.poll() is not None or time.monotonic() > end:
                raise Violation(f"the leg server of {member} does not start")
            time.sleep(0.005)

    def switch_off(self, member: str) -> None:
        self.processes[member].kill()
        self.processes[member].wait(PATIENCE)
        self.restarted.add(member)
        self.has_lost_cache = True

    def lose_cache(self, member: str) -> None:
        self.switch_off(member)
        self.switch_on(member)

    def create(self) -> None:
        self.legs = MACHINES[:self.random.choice((2, 3))]
        for machine in MACHINES:
            self.switch_on(machine)
        self.server.start_named(self.host, "create", "vol", "--size", str(self.blocks * BLOCK),
                                *(address_of(machine) + ("" if machine in self.legs else ",witness")
                                  for machine in MACHINES))
        self.server.named(HOSTS[1], "import", address_of(MACHINES[0]))

    def stop(self) -> None:
        super().stop()
        if self.model.is_mirrored:
            self.restarted.clear()

    def start(self) -> None:
        """This client is older than the server, so its first flush may tell of lost caches (Q3)."""
        self.host = HOSTS[self.host == HOSTS[0]]
        self.say(f"takeover by host {self.host}")
        self.server.start_named(self.host, "start", "vol", "--takeover")
        if self.has_lost_cache:
            with suppress(nbd.Error):
                self.server.client.flush()

    def doubt_after_crash(self) -> None:
        if self.restarted.issuperset(self.legs_in("in sync")):
            self.model.doubt_dirty_chunks()
        else:
            self.model.doubt_recent_writes()

    def take_over(self) -> None:
        """From a server that runs, and has to end."""
        old = self.server.abandon()
        self.model.crash()
        self.doubt_after_crash()
        self.model.start()
        self.start()
        reap(old)
        self.see_legs()
        self.doubt_after_crash()

    def replace_disk(self) -> None:
        """A machine that is away comes back empty, and gets its replica again.

        A leg that the user has failed does not: it waits for 'dmioctl add'.  Damage comes only
        when the mirror has taken the new file: before that, data in it may be somebody else's (L7).
        """
        failed = {self.name_of(leg) for leg in self.status["legs"] if leg["by_user"]}
        if not self.away - failed:
            return
        machine = min(self.away - failed)
        self.say(f"{machine} gets a new disk")
        with self.behind_its_back():
            shutil.rmtree(machine)
            self.legs = [leg for leg in self.legs if leg != machine]
        self.model.add_empty_leg()
        self.bring_back()
        if machine in map(self.name_of, self.status["legs"]):
            end = time.monotonic() + PATIENCE
            while not any(self.name_of(leg) == machine and leg["state"] in ("recovering", "in sync")
                          for leg in self.server.status()["legs"]):
                if time.monotonic() > end:
                    raise Violation(f"{machine} gets no replica")
                time.sleep(0.05)
            self.legs.append(machine)
