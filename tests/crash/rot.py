# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""Run histories of rot_history.py until the time is over, or one breaks a rule.

rot.py SEED SECONDS PLUGIN DMIOCTL NBDKIT

The last two are commands, quoted as for the shell.  The first history has SEED, the next SEED + 1.
What the last one did, and what its servers said, is in history.log.
"""

import faulthandler
import os
import shlex
import shutil
import sys
import time
from collections import Counter
from pathlib import Path

from rot_history import History
from rot_model import Violation
from rot_server import PATIENCE, Server

STEPS = 80


def main() -> None:
    seed, end = int(sys.argv[1]), time.monotonic() + float(sys.argv[2])
    top = Path.cwd()
    server = Server(shlex.split(sys.argv[5]), sys.argv[3], shlex.split(sys.argv[4]),
                    top / "history.log")
    counts: Counter[str] = Counter()
    while not counts or time.monotonic() < end:
        faulthandler.dump_traceback_later(3 * PATIENCE, exit=True)  # a request may hang
        print(f"DMIO_SEED={seed}", flush=True)
        server.log.write_text("")
        os.mkdir("history")
        os.chdir("history")
        try:
            History(seed, server, counts).run(STEPS)
        except Violation as violation:
            sys.exit(f"DMIO_SEED={seed}: {violation}")
        os.chdir(top)
        shutil.rmtree("history")
        counts["histories"] += 1
        seed += 1
    for what, count in sorted(counts.items()):
        print(f"{count:8} {what}")


main()
