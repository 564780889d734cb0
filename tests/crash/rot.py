# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""Run histories of rot_history.py until the time is over, or one breaks a rule.

rot.py KIND SEED SECONDS STEPS PLUGIN MEMORY DMIOCTL NBDKIT

KIND is files, disks or machines.  The first history has SEED, the next SEED + 1, and none has more
than STEPS.  MEMORY is a directory on a tmpfs.  The last two are commands, quoted as for the shell.
What the last history did, and what its servers said, is in history.log.
"""

import faulthandler
import os
import shlex
import shutil
import sys
import time
from collections import Counter
from pathlib import Path

from rot_disks import Disks
from rot_files import Files
from rot_machines import Machines
from rot_model import Violation
from rot_server import PATIENCE, Programs, adopt_orphans

KINDS = {"files": Files, "disks": Disks, "machines": Machines}


def main() -> None:
    kind, first, seconds, steps, plugin, memory, dmioctl, nbdkit = sys.argv[1:]
    seed, end = int(first), time.monotonic() + float(seconds)
    top = Path.cwd()
    programs = Programs(shlex.split(nbdkit), plugin, shlex.split(dmioctl), top / "history.log",
                        Path(memory, "history"))
    counts: Counter[str] = Counter()
    adopt_orphans()
    while not counts or time.monotonic() < end:
        faulthandler.dump_traceback_later(5 * PATIENCE, exit=True)  # a request may hang
        name = f"DMIO_KINDS={kind} DMIO_SEED={seed}"
        print(name, flush=True)
        programs.log.write_text("")
        programs.memory.mkdir()
        os.mkdir("history")
        os.chdir("history")
        try:
            KINDS[kind](seed, programs, counts).run(int(steps))
        except Violation as violation:
            sys.exit(f"{name}: {violation}")
        os.chdir(top)
        shutil.rmtree("history")
        shutil.rmtree(programs.memory)
        counts["histories"] += 1
        seed += 1
    for what, count in sorted(counts.items()):
        print(f"{count:8} {what}")


main()
