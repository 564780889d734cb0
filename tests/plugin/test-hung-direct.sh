#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Direct requests in an io_uring hang (P2).  The client gets all its answers, and its connection
# ends.  If the server is killed, the next one cannot take the leg before the requests have ended.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
requires_python_nbd
bounded "${nbdkit[@]}" "$DMIO_PLUGIN" --dump-plugin | grep -x dmio_io_uring=yes || skip "io_uring cannot be used"
set -x

can_lock ()
{
  "$python" -c 'import fcntl, sys; fcntl.lockf(open(sys.argv[1], "r+b"), fcntl.LOCK_EX | fcntl.LOCK_NB)' \
    "$1" 2> /dev/null
}

can_claim ()
{
  "$python" -c 'import os, sys; os.open(sys.argv[1], os.O_RDONLY | os.O_EXCL)' "$1" 2> /dev/null
}

has_write_in_flight ()
{
  awk '{ exit $2 == 0 }' "/sys/block/${1#/dev/}/inflight"
}

cat > guest.py << 'END'
import subprocess
import sys

import nbd

h = nbd.NBD()
h.connect_uri(sys.argv[1])
BLOCKS = 64


def wait(cookies):
    while h.aio_in_flight():
        h.poll(-1)
    assert all(h.aio_command_completed(c) for c in cookies)


def write_and_read(first):
    blocks = [bytes([first + i]) * 4096 for i in range(BLOCKS)]
    wait([h.aio_pwrite(nbd.Buffer.from_bytearray(bytearray(block)), 4096 * i)
          for i, block in enumerate(blocks)])
    buffers = [nbd.Buffer(4096) for _ in blocks]
    wait([h.aio_pread(buffer, 4096 * i) for i, buffer in enumerate(buffers)])
    assert [buffer.to_bytearray() for buffer in buffers] == blocks


write_and_read(1)
write_and_read(2)
subprocess.run(sys.argv[2:], check=True)
write_and_read(3)
write_and_read(4)
h.shutdown()
END

make_frozen_leg 8M

# The log is elsewhere, so that the writes to the leg are the first to meet the hang.
make_regions 8M a.img
start_mirror {"$leg",a.img},direct=on log=a.dmlog init=clean timeout=2
bounded "$python" guest.py "$uri" "${to_hang[@]}"
has_state 0 failed
go_on
wait_in_sync 120
holds "$leg" 0 4096 4
same a.img "$leg"

# Nor does the client notice a file that is truncated.
bounded "$python" guest.py "$uri" truncate -s 0 "$leg"
stop_server

# The writes are more than the queue of the disk takes.
cat > flood.py << 'END'
import subprocess
import sys

import nbd

h = nbd.NBD()
h.connect_uri(sys.argv[1])
SIZE = 8 << 20
data = nbd.Buffer.from_bytearray(bytearray(b"\x44" * SIZE))
subprocess.run(sys.argv[2:], check=True)
cookies = [h.aio_pwrite(data, SIZE * i) for i in range(12)]
while h.aio_in_flight():
    h.poll(-1)
assert all(h.aio_command_completed(c) for c in cookies)
h.shutdown()
END

make_regions 96M frozen/disk c.img
attach frozen/disk
start_mirror "$loop" c.img log=c.dmlog init=clean timeout=1
bounded "$python" flood.py "$uri" "${to_hang[@]}"
has_state 0 failed
go_on
stop_server
wait_for can_claim "$loop"      # it stays claimed until the abandoned writes have ended (P2)

# Other programs read the ends of all disks.  A write to a cached block would not go into the ring,
# and the thread that made it would keep the process from ending.
middle=$((43 << 20))
start_mirror "$loop" log=disk.dmlog init=clean
dd if="$loop" iflag=nocache count=0 status=none
hang
client "write $middle 4096 0x55" 2> /dev/null &
wait_for has_write_in_flight "$loop"
kill -KILL "$server_pid"
wait_for has_ended "$server_pid"
forget_server "$server_pid"
if can_lock "$loop"; then die "the disk is free while a write is under way"; fi
go_on
start_mirror "$loop" log=disk.dmlog
client "read $middle 4096 0x55"
stop_server
