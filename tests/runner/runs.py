# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

"""The stages of each run.  sets.am says which tests a set has."""

from stage import Check, Stage, Tests

FEW_ROUNDS = {"DMIO_SHORT": "yes"}
FIXED_SEED = {"DMIO_SEED": "3"}
EACH_FAULT_ONCE = FIXED_SEED | {"DMIO_POINTS": "12"}
REAL_CLOCK = {"DMIO_REAL_CLOCK": "yes"}
BOTH_KERNELS = {"DMIO_KERNELS": "bookworm trixie", "DMIO_ROUNDS": "8"}
BY_FUSE = {"DMIO_PARTS": "scheduler without_nbd link table ends loads"}
WITHOUT_VM = {"DMIO_WITHOUT_VM": "yes"}


def sharded(name, shards, *tests):
    return [Stage(f"{name}-{number}", 55, [Tests(*tests, shard=(number, shards))])
            for number in range(1, shards + 1)]


def packages(scenarios):
    return Tests("plain", "vm/test-packages.sh", 1, {"DMIO_SCENARIOS": scenarios})


SHORT = [
    Stage("short", 15,
          [Tests("quick", "short_plain", 5, FEW_ROUNDS),
           Tests("asan", "short_asan", 3, FEW_ROUNDS)],
          [Check("lint", FEW_ROUNDS, niceness=19)]),
]

LONG = SHORT + [
    Stage("medium", 10, [Tests("plain", "medium_plain", 5, FEW_ROUNDS),
                         Tests("asan", "medium_asan", 3, FEW_ROUNDS),
                         Tests("tsan", "medium_tsan", 3, FEW_ROUNDS)]),
    Stage("scripts", 18, [Tests("plain", "backup/test-faults.sh", 5, EACH_FAULT_ONCE),
                          Tests("plain", "long_rounds", 5, FEW_ROUNDS),
                          Tests("plain", "long_scripts", 5, FIXED_SEED)]),
    Stage("traffic", 1, [Tests("plain", "long_traffic", 1)]),
    Stage("sanitizers", 6, [Tests("asan", "long_asan", 3, FEW_ROUNDS),
                            Tests("tsan", "long_tsan", 3, FEW_ROUNDS)]),
    Stage("histories", 17, [Tests("plain", "histories", 1)]),
    Stage("systems", 10, [packages("two_reboots"), Tests("plain", "long_systems", 2, FIXED_SEED)]),
]

# other-release.sh runs these on another release of Debian.
OTHER_DEBIAN = [
    Stage("build", 55, [Tests("plain", "vm/test-packages.sh", 1, WITHOUT_VM)],
          [Check("quickstart"), Check("distcheck")]),
    *sharded("tests", 2, "plain", "without_vm", 3),
]

RELEASE = [
    Stage("source", 30, checks=[Check("lint"), Check("distcheck")]),
    *sharded("plain", 3, "plain", "release_plain", 2, REAL_CLOCK),
    *sharded("asan", 2, "asan", "release_sanitized", 3),
    *sharded("tsan", 3, "tsan", "release_sanitized", 3),
    Stage("resync", 10, [Tests("plain", "long_traffic", 1, REAL_CLOCK),
                         Tests("asan", "long_traffic", 1),
                         Tests("tsan", "long_traffic", 1)]),
    Stage("simulator", 55, [Tests("plain", "release_simulator", 1),
                            Tests("asan", "histories", 1),
                            Tests("tsan", "histories", 1)]),
    Stage("reboots", 55, [packages("reboots machines")]),
    Stage("hotplug", 55, [packages("hotplug")]),
    Stage("stack", 55, [packages("stack")]),
    Stage("database", 40, [packages("database")]),
    Stage("kernels", 40, [Tests("plain", "vm/test-device.sh", 1, BOTH_KERNELS)]),
    Stage("kernels-fuse", 40, [Tests("plain", "vm/test-device.sh", 1, BOTH_KERNELS | BY_FUSE)]),
    Stage("day-two", 30, [Tests("plain", "day_two", 1)]),
    Stage("guests", 50, [Tests("plain", "guests", 1, {"DMIO_ROUNDS": "50"}), packages("guests")]),
    Stage("kubernetes", 40, [Tests("plain", "kubernetes", 1)]),
    *[Stage(f"other-debian-{stage.name}", 55, checks=[Check(f"other_debian {stage.name}")])
      for stage in OTHER_DEBIAN],
]

RUNS = {"short": SHORT, "long": LONG, "release": RELEASE, "without-vm": OTHER_DEBIAN}
