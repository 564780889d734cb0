# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""writer.py URI: write and verify until the file "phase" says "end", then verify all.

A round writes one block and reads another; every eighth also flushes.  The first error or wrong
block ends it.  The file "rounds" has their number, and "pauses" the longest round of each phase.
"""

import os
import pathlib
import random
import sys
import time

import nbd

BLOCK = 4096


def content(number):
    return number.to_bytes(8, "little") * (BLOCK // 8)


def verify(handle, block, number):
    data = handle.pread(BLOCK, block * BLOCK)
    if data != content(number):
        found = int.from_bytes(data[:8], "little")
        sys.exit(f"block {block} was written in round {number}, but has round {found}")


def publish(name, text):
    pathlib.Path(name + ".new").write_text(text)
    os.replace(name + ".new", name)


def main():
    handle = nbd.NBD()
    handle.connect_uri(sys.argv[1])
    blocks = handle.get_size() // BLOCK
    written, latest, pauses = {}, [], {}
    number = 0
    print("running", flush=True)

    while (phase := pathlib.Path("phase").read_text().strip()) != "end":
        number += 1
        begun = time.monotonic()
        block = random.randrange(blocks)
        handle.pwrite(content(number), block * BLOCK)
        written[block] = number
        latest = latest[-15:] + [block]
        block = random.choice(latest)
        verify(handle, block, written[block])
        if number % 8 == 0:
            handle.flush()
        # A round that a fault has met may have begun just before its phase.
        phase = pathlib.Path("phase").read_text().strip()
        pauses[phase] = max(pauses.get(phase, 0), time.monotonic() - begun)
        publish("rounds", f"{number}\n")
        time.sleep(0.02)

    handle.flush()
    for block in range(blocks):
        verify(handle, block, written.get(block, 0))
    handle.shutdown()
    pauses.pop("end", None)
    publish("pauses", "".join(f"{pause:5.1f} s  {phase}\n" for phase, pause in pauses.items()))
    print(f"{number} rounds, no error, {blocks} blocks verified")


if __name__ == "__main__":
    main()
