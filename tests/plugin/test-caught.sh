#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A file system freezes while clients write to its page cache (P2).  At most two writes are caught
# there, and hold nobody up, not even a backup: they are done on the other leg, and do not land
# again on newer data.  If all legs freeze, requests wait, and none fails.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
requires_python_nbd
set -x

cat > guest.py << 'END'
import subprocess
import sys

import nbd

h = nbd.NBD()
h.connect_uri(sys.argv[1])
WRITES = 32
for _ in range(WRITES):
    h.pwrite(b"\x11" * 4096, 0)
subprocess.run(["fsfreeze", "-f", "frozen"], check=True)
old = nbd.Buffer.from_bytearray(bytearray(b"\x22" * 4096))
cookies = [h.aio_pwrite(old, 4096 * i) for i in range(WRITES)]
while h.aio_in_flight() > 2:
    h.poll(-1)
assert h.pread(4096 * WRITES, 0) == b"\x22" * 4096 * WRITES
h.pwrite(b"\x33" * 4096 * WRITES, 0)
h.flush()
subprocess.run(sys.argv[2:], check=True)
h.pwrite(b"\x33" * 4096, 0)
print("caught:", h.aio_in_flight())
subprocess.run(["fsfreeze", "-u", "frozen"], check=True)
while h.aio_in_flight():
    h.poll(-1)
assert all(h.aio_command_completed(c) for c in cookies)
assert h.pread(4096 * WRITES, 0) == b"\x33" * 4096 * WRITES
h.shutdown()
END

make_frozen_leg 8M

# The journal of the checksums is written before the legs, beside the first.
for integrity in off on; do
  rm -f a.img* "$leg"*
  make_regions 8M a.img "$leg"
  start_mirror "$leg" a.img init=clean timeout=2 integrity=$integrity
  wait_in_sync 120
  bounded "$python" guest.py "$uri" "${no_aslr[@]}" "$DMIOCTL" -s "$control" backup "$tmp/$integrity.raw"
  holds $integrity.raw 0 131072 0x33
  told leg-failed
  wait_in_sync 120
  client "read 0 131072 0x33"
  not_logged 'somebody else|another program|did not have their checksums'
  stop_server
  same a.img "$leg"
done

# Nothing says that a copy of the log is on the disk of the leg: log= has named it.
make_regions 8M e.img frozen/f.img
start_mirror e.img frozen/f.img log=e.dmlog log=frozen/other.dmlog init=clean timeout=2
hang
dmioctl fail 1
client "write 0 4096 0x55" flush
told log-copy-failed
go_on
stop_server

make_regions 8M frozen/{c,d}.img
start_mirror frozen/{c,d}.img init=clean timeout=1
hang
client "write 0 4096 0x44" flush &
writer=$!
told log-copy-unreachable
go_on
wait $writer
wait_in_sync 120
stop_server
holds frozen/d.img 0 4096 0x44
