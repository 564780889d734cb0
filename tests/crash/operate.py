# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""Run histories of operator_history.py until one breaks a promise.

operate.py SEED ROUNDS PLUGIN DMIOCTL NBDKIT [DISK...]

DMIOCTL and NBDKIT are commands, quoted as for the shell.  The first history has SEED, the next
SEED + 1.  The legs are files; or the four DISKs, which are overwritten.  What the last history did,
and what its servers said, is in history.log.
"""

import faulthandler
import os
import shlex
import shutil
import sys
from collections import Counter
from pathlib import Path

from operator_history import History
from operator_shelf import Disks, Files
from rot_model import Violation
from rot_server import PATIENCE, Programs, Server


def main() -> None:
    first, rounds, disks = int(sys.argv[1]), int(sys.argv[2]), sys.argv[6:]
    top = Path.cwd()
    server = Server(Programs(shlex.split(sys.argv[5]), sys.argv[3], shlex.split(sys.argv[4]),
                             top / "history.log"))
    counts: Counter[str] = Counter()
    for seed in range(first, first + rounds):
        faulthandler.dump_traceback_later(3 * PATIENCE, exit=True)  # a request may hang
        print(f"DMIO_SEED={seed}", flush=True)
        server.programs.log.write_text("")
        os.mkdir("history")
        os.chdir("history")
        try:
            History(seed, server, Disks(disks) if disks else Files(), counts).run()
        except Violation as violation:
            sys.exit(f"DMIO_SEED={seed}: {violation}")
        finally:
            server.kill()
        os.chdir(top)
        shutil.rmtree("history")
    for what, count in sorted(counts.items()):
        print(f"{count:8} {what}")


main()
