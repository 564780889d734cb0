# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
"""stalled.py SOCKET URI: a backup that stops reading after its instant, while a client writes.

The volume has 80 MiB, all 0x11.  See backup-wire.h.
"""

import json
import socket
import struct
import sys

import nbd

OK, FAILED, PIECE, BEGIN, TABLE, SCAN, COPY, FREEZE = range(8)
MIB = 1 << 20
SIZE = 80 * MIB
PIECES = SIZE // 65536


class Backup:
    def __init__(self):
        call = json.dumps(dict(jsonrpc="2.0", id=1, method="backup_stream", params={"version": 1}))
        self.socket = socket.socket(socket.AF_UNIX)
        self.socket.connect(sys.argv[1])
        self.socket.sendall(f"Content-Length: {len(call)}\r\n\r\n{call}".encode())
        self.answers = self.socket.makefile("rb")
        length = int(self.answers.readline().split()[1])
        assert json.loads(self.answers.read(2 + length))["result"] == {}

    def receive(self):
        kind, _, _, length = struct.unpack("4Q", self.answers.read(32))
        return kind, self.answers.read(length)

    def ask(self, kind, a=0, b=0, data=b""):
        self.socket.sendall(struct.pack("4Q", kind, a, b, len(data)) + data)
        return self.receive()[0]


def stall(name, written, byte):
    """Returns the pieces, and the answer after them."""
    backup = Backup()
    assert backup.ask(BEGIN, data=name) == OK
    assert backup.ask(TABLE, SIZE // 512, 128, bytes(PIECES * 8)) == OK
    assert backup.ask(FREEZE) == OK
    for at in range(SIZE - written, SIZE, MIB):
        client.pwrite(byte * MIB, at)
    client.zero(MIB, 10 * MIB)
    client.trim(MIB, 12 * MIB)
    pieces = []
    while (answer := backup.receive())[0] == PIECE:
        pieces.append(answer[1])
    return pieces, answer


client = nbd.NBD()
client.connect_uri(sys.argv[2])
assert Backup().ask(FREEZE) == FAILED
assert stall(b"kept", 4 * MIB, b"\x22") == ([b"\x11" * 65536] * PIECES, (OK, b""))
kind, why = stall(b"lost", SIZE, b"\x33")[1]
assert kind == FAILED and b"given up" in why, why
client.shutdown()
