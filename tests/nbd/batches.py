# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""Send batches to a leg server, as nbdkit-dmio-leg-plugin(1) describes them.

batches.py SOCKET DIRECTORY

The server has DIRECTORY, with the new exports v/leg and v/log of SIZE bytes.
"""

import errno
import struct
import sys
from pathlib import Path

import nbd

SOCKET, DIRECTORY = sys.argv[1:]
SIZE = 1 << 20
SECTOR = 512
OFFSET = 1 << 61
UUID = "12345678-1234-4234-8234-123456789abc"
IDS = {"leg": "00000000000000a1", "log": "00000000000000a2"}
RUN = 77


def connect(role, count=1, word="@batch", term=1):
    h = nbd.NBD()
    h.set_full_info(True)
    label = f"replica={IDS[role]},{role}={UUID},new"
    h.set_export_name(f"v/{role}{word}@{label}@{term}.host{term}.{count}")
    h.connect_unix(SOCKET)
    return h


def described(role):
    h = nbd.NBD()
    h.set_full_info(True)
    h.set_export_name(f"v/{role}@replica")
    h.connect_unix(SOCKET)
    words = h.get_export_description().split()
    h.shutdown()
    return dict(word.split("=", 1) for word in words if "=" in word)


def cache(role):
    return int(described(role)["cache"])


def encode(writes=(), records=(), numbers=None):
    """A part is its sector and the byte that fills it.  NUMBERS overrule the usual ones."""
    parts = [*records, *writes]
    words = {2: len(records), 3: len(writes), 4: RUN, 6: 1, 7: cache("log"), 9: cache("leg")}
    words |= {16 + i: sector * 65536 + 1 for i, (sector, _) in enumerate(parts)}
    words |= numbers or {}
    header = b"DMIO BAT" + struct.pack("<63Q", *(words.get(i, 0) for i in range(1, 64)))
    return header + b"".join(bytes([byte]) * SECTOR for _, byte in parts)


def contents():
    return [Path(DIRECTORY, "v", f"{role}.img").read_bytes() for role in IDS]


def holds(role, sector, byte):
    stored = Path(DIRECTORY, "v", f"{role}.img").read_bytes()
    assert stored[sector * SECTOR:(sector + 1) * SECTOR] == bytes([byte]) * SECTOR


def refused(what, request, *arguments, error=errno.EINVAL):
    before = contents()
    try:
        request(*arguments)
    except nbd.Error as e:
        assert e.errnum == error, f"{what}: {e}"
    else:
        sys.exit(f"{what} is accepted")
    assert contents() == before, f"{what} has changed a file"


def check_valid(leg, log):
    assert leg.get_size() == 2 * OFFSET
    assert f" batch=32 bytes={SIZE} " in leg.get_export_description()
    leg.pwrite(encode(numbers={10: 5}), OFFSET)
    assert described("leg")["mark"] == "5"

    leg.pwrite(encode([(3, 1), (4, 2), (3, 3)], [(9, 4), (1, 5)], {5: 2}), OFFSET)
    for role, sector, byte in ("leg", 3, 3), ("leg", 4, 2), ("log", 9, 4), ("log", 1, 5):
        holds(role, sector, byte)
    assert "flushed" not in described("leg")

    # Records that were overtaken are skipped, on whichever connection they come.
    leg.pwrite(encode([(5, 6)], [(9, 7)], {5: 1}), OFFSET)
    log.pwrite(encode(records=[(9, 7)], numbers={5: 2}), OFFSET)
    holds("leg", 5, 6)
    holds("log", 9, 4)
    log.pwrite(encode(records=[(9, 8)], numbers={5: 3}), OFFSET)
    holds("log", 9, 8)

    leg.pwrite(encode(records=[(9, 9)], numbers={1: 1, 5: 4, 8: 40}), OFFSET)
    holds("log", 9, 9)
    assert (described("leg")["run"], described("leg")["flushed"]) == (str(RUN), "40")
    leg.pwrite(encode([(sector, 10) for sector in range(32)]), OFFSET)
    holds("leg", 31, 10)


def check_invalid(leg):
    end = SIZE // SECTOR
    one = {"writes": [(40, 1)], "records": [(40, 1)]}
    for what, batch in {
        "another magic": b"X" + encode(**one)[1:],
        "an unknown flag": encode(**one, numbers={1: 2, 5: 9}),
        "three parts with records": encode(records=[(40, 1)] * 3, numbers={5: 9}),
        "33 writes": encode([(40, 1)] * 33),
        "an empty part": encode(**one, numbers={5: 9, 17: 40 * 65536}),
        "a short batch": encode(**one, numbers={5: 9})[:-SECTOR],
        "a write beyond the leg": encode([(40, 1), (end, 1)], [(40, 1)], {5: 9}),
        "records beyond the log": encode([(40, 1)], [(end, 1)], {5: 9}),
        "another cache of the log": encode(**one, numbers={5: 9, 7: cache("log") ^ 1}),
        "another count of the log": encode(**one, numbers={5: 9, 6: 2}),
        "a mark for another cache": encode(**one, numbers={5: 9, 9: cache("leg") ^ 1, 10: 6}),
    }.items():
        refused(what, leg.pwrite, batch, OFFSET)
    assert described("leg")["mark"] == "5"

    for offset in SIZE - SECTOR, OFFSET + SECTOR:
        refused("a write beyond the end", leg.pwrite, bytes([1]) * 2 * SECTOR, offset)
        for request in leg.pread, leg.zero, leg.trim:
            refused("a request beyond the end", request, 2 * SECTOR, offset)


def check_fences(leg):
    """T2: a batch gets past neither the fence of the log nor that of the leg."""
    newer = [connect("log", count=2)]
    refused("an old count", leg.pwrite, encode([(40, 1)], [(40, 1)], {5: 9}), OFFSET)
    leg.pwrite(encode([(40, 1)], [(40, 2)], {5: 9, 6: 2}), OFFSET)
    holds("log", 40, 2)
    newer.append(connect("log", count=2, term=2))
    refused("the log's old term", leg.pwrite, encode([(41, 1)], [(41, 1)], {5: 10, 6: 2}), OFFSET)
    newer.append(connect("leg", term=2))
    refused("an old term", leg.pwrite, encode([(41, 1)]), OFFSET, error=errno.ESHUTDOWN)


def main():
    leg, log = connect("leg"), connect("log")
    assert connect("leg", word="").get_size() == SIZE
    check_valid(leg, log)
    check_invalid(leg)
    check_fences(leg)


main()
