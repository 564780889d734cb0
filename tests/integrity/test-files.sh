#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Where checksums cannot tell which leg is right, no leg is overwritten, and the user is told (E6, E8).
# A leg that has missed a trim gives that room back (E9).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=integrity/rot.sh
. "$srcdir/integrity/rot.sh"
set -x

is_in_sync ()
{
  [ "$(status vol .in_sync)" -eq "$1" ]
}

# lose_checksums OFFSET BYTE LEG...: the server dies after a flushed write, which the checksums beside
# these legs lose, and the journal in memory.  It takes one program, so that no chunk becomes clean
# meanwhile.
lose_checksums ()
{
  local pid file files=("${@:3}")
  files=("${files[@]/%/.dmsum}" "$DMIO_ROOT/run/dmio/vol@journal")
  dmioctl stop vol
  dmioctl start vol
  pid=$(< "$DMIO_ROOT/run/dmio/vol/pid")
  bounded /usr/bin/python3 -c 'import nbd, os, pathlib, sys
uri, pid, offset, byte, *files = sys.argv[1:]
h = nbd.NBD()
h.connect_uri(uri)
h.pwrite(b"\x11" * 4096, 0)
h.flush()
for file in files:
    pathlib.Path(file + ".then").write_bytes(pathlib.Path(file).read_bytes())
h.pwrite(bytes([int(byte, 0)]) * 4096, int(offset))
h.flush()
os.kill(int(pid), 9)' "$(dmioctl uri vol)" "$pid" "$1" "$2" "${files[@]}"
  wait_for has_ended "$pid"
  for file in "${files[@]}"; do
    dd if="$file.then" of="$file" bs=1M conv=notrunc
  done
}

dmioctl create vol --size 8M legs/a legs/b legs/c
use "write 0 8388608 0x11" flush
dmioctl -m vol wait

# All of the leg has room, and a part of what is trimmed is zero on it already.
use "write 6291456 1048576 0" flush
dmioctl -m vol fail legs/b
use "trim 5242880 1572864" "trim 7340032 1048576" flush
dmioctl -m vol add legs/b
dmioctl -m vol wait
[ "$(stat -c %b legs/b)" -le $(($(stat -c %b legs/a) + 128)) ]

# Allocated zeroes look like a hole.
bounded /usr/bin/python3 -m nbd -u "$(dmioctl uri vol)" \
  -c 'h.zero(1048576, 7340032, nbd.CMD_FLAG_NO_HOLE); h.flush()'
dmioctl -m vol fail legs/b
use "trim 7340032 1048576" flush
dmioctl -m vol add legs/b
dmioctl -m vol wait
[ "$(stat -c %b legs/b)" -le $(($(stat -c %b legs/a) + 128)) ]

# Both copies of the checksums lose a flushed write, which the stale leg has missed.
dmioctl -m vol fail legs/b
lose_checksums 65536 0x22 legs/a legs/c
dmioctl start vol
use "read 65536 4096 0 EIO"
dmioctl -m vol add legs/b
dmioctl -m vol wait
dmioctl stop vol
dmioctl start vol
exits 2 . -m vol scrub start --repair --wait
use "read 65536 4096 0 EIO"
block_is legs/a 65536 22
block_is legs/b 65536 11

# That outlasts a list of damage that is too long for the log, and is lost in a crash.
dmioctl stop vol
for ((offset = 73728; offset < 73728 + 14 * 16384; offset += 16384)); do
  for leg in a b c; do
    rot legs/$leg $offset
  done
done
dmioctl start vol
exits 2 . -m vol scrub start --wait
use "write 0 4096 0x11" flush
crash_server
rm legs/*.dmscrub
dmioctl start vol
use "read 65536 4096 0 EIO"

# A checksum that is only outdated fails no read, although the coarse list covers its block (limit 4).
dmioctl stop vol
cp legs/?.dmsum .
dmioctl start vol
use "write 69632 4096 0x44" flush
crash_server
rm -f legs/*.dmscrub "$DMIO_ROOT/run/dmio/vol@journal"
cp ./?.dmsum legs
dmioctl start vol
use "read 69632 4096 0x44" "read 65536 4096 0 EIO" "write 69632 233472 0x11" flush
dmioctl -m vol wait
block_is legs/b 65536 11
dmioctl -m vol scrub start --repair-from legs/a --wait
use "read 65536 4096 0x22"
block_is legs/b 65536 22

# The checksums of the only leg in sync are as outdated as the others.  Its data is served and copied.
dmioctl -m vol fail legs/b
dmioctl -m vol fail legs/c
cp legs/a.dmsum .
use "write 2097152 4096 0x33" flush
dmioctl stop vol
dd if=a.dmsum of=legs/a.dmsum bs=1M conv=notrunc
rm legs/b.dmsum legs/c.dmsum
dmioctl start vol
use "read 2097152 4096 0x33" "read 2097152 4096 0x33"
has_event data-unverified '4096 bytes at offset 2097152 '
[ "$(status vol .integrity.unverified)" -eq 4096 ]
dmioctl -m vol status | grep '^unverified: 4 KiB'
dmioctl -m vol add legs/b
dmioctl -m vol add legs/c
dmioctl -m vol wait
use "read 2097152 4096 0x33"
cmp legs/a legs/b
cmp legs/a legs/c
dmioctl stop vol

# A leg that is added with the outdated data gets the block, too.
dmioctl start vol
dmioctl -m vol remove legs/c
cp legs/a.dmsum .
use "write 3145728 4096 0x33" flush
dmioctl stop vol
dd if=a.dmsum of=legs/a.dmsum bs=1M conv=notrunc
rm legs/b.dmsum
dmioctl start vol
dmioctl -m vol fail legs/b
dmioctl -m vol add --overwrite legs/c
dmioctl -m vol add legs/b
dmioctl -m vol wait
use "read 3145728 4096 0x33"
cmp legs/a legs/c

# As the second case, but one of the two legs that agree is late.
dmioctl -m vol fail legs/b
lose_checksums 131072 0x44 legs/a legs/c
mkdir away
mv legs/c legs/c.* away
dmioctl start vol
mv away/* legs
wait_for is_in_sync 2
dmioctl -m vol add legs/b
dmioctl -m vol wait
block_is legs/a 131072 44
use "read 131072 4096 0 EIO"
dmioctl -m vol scrub start --repair-from legs/a --wait

# The checksums only may have lapsed, as the leg that is there lacks its own log; and it has rotted.
# A copy of that is no second witness, and the late leg keeps the block.
dmioctl -m vol remove legs/c
dmioctl -m vol log add "$PWD/other.log"
dmioctl -m vol wait
dmioctl stop vol
dmioctl start vol
use "write 0 4096 0x11" flush
crash_server
rm legs/a.dmlog
ln -s "$PWD/other.log" legs/a.dmlog
rot legs/a 4194304
mv legs/b legs/b.* away
dmioctl start vol
truncate -s 8M legs/d
dmioctl -m vol add legs/d
wait_for is_in_sync 2
use "read 4194304 4096 0xee"
mv away/* legs
dmioctl -m vol wait
block_is legs/b 4194304 11
use "read 4194304 4096 0x11"
dmioctl -m vol scrub start --repair-from legs/b --wait
cmp legs/a legs/b
dmioctl stop vol
