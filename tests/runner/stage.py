# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""What a stage is made of."""

import subprocess
from dataclasses import dataclass, field


@dataclass
class Tests:
    build: str      # plain, quick, asan or tsan
    set: str        # one of sets.am, or names of tests
    per_core: int   # so many run at a time on each core: most wait more than they work
    variables: dict = field(default_factory=dict)
    shard: tuple = (1, 1)  # (2, 3) is the second third of the set

    def names(self, directory):
        """By the Makefile in this directory, in the order in which they are to begin."""
        command = ["make", "-s", "--no-print-directory", "list-set", f"SET={self.set}"]
        names = subprocess.check_output(command, cwd=directory, text=True).split()
        number, shards = self.shard
        return list(dict.fromkeys(names))[number - 1::shards]


@dataclass
class Check:
    name: str       # a function of checks.sh, with its arguments
    variables: dict = field(default_factory=dict)
    niceness: int = 0


@dataclass
class Stage:
    name: str
    minutes: int    # its budget on two idle cores, or 0 for none
    tests: list = field(default_factory=list)
    checks: list = field(default_factory=list)
    repeats: bool = False  # it also runs the tests that have a result
