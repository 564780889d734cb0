#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# After a takeover, only the blocks that were written lately are in doubt (E7), and only those are
# compared (E9).  One of them that does not match its checksum is reported (E8).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=integrity/rot.sh
. "$srcdir/integrity/rot.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

is_clean ()
{
  [[ $(dmioctl log s/vol/log.img) == *$'\n0 bytes dirty:'* ]]
}

# crash_after REQUEST...: the server dies while these writes are recent.  Its first checkpoint would end that at any
# time, so that comes before them.  The next ones wait until no chunk is dirty.
crash_after ()
{
  local pid
  pid=$(< "$DMIO_ROOT/run/dmio/vol/pid")
  use "write 65536 4096 0x11" flush
  wait_for is_clean
  use "$@" "kill $pid"
  wait_for has_ended "$pid"
}

for m in n s w; do
  boot $m
done
on one
dmioctl create vol --size 32M "$(at n)" "$(at s)" "$(at w),witness"
use "write 0 33554432 0x11" flush
dmioctl stop vol
dmioctl start vol
dmioctl -m vol wait

writes=()
for ((i = 0; i < 32; i++)); do
  writes+=("write $((i << 20)) 4096 0x22")
done
crash_after "${writes[@]}" flush "write 8192 4096 0x33"
kill_named n
rot s/vol/leg.img 4096
rot s/vol/leg.img 3145728 # flushed, but among the recent writes

on two
dmioctl import "$(at s)" vol
dmioctl start vol --takeover
use "read 4096 4096 0 EIO" "read 3145728 4096 0 EIO" "read 0 4096 0x22" "read 8192 4096 0x33"
# The first copy of the checksums, which alone knew the last write, may be on either machine.
[ "$(status vol .integrity.unverified)" -eq 0 ] || has_event data-unverified ' 4096 bytes at offset 8192 '
boot n
dmioctl -m vol wait
use "read 4096 4096 0x11" "read 3145728 4096 0x22"
cmp n/vol/leg.img s/vol/leg.img
[ "$(status vol .written)" -le 16384 ]

# The journal on a machine has the writes that were not flushed: old data on one leg does not win.
crash_after "write 16384 8192 0x44"
head -c 4096 /dev/zero | tr '\0' '\021' | dd of=n/vol/leg.img bs=4096 seek=4 conv=notrunc
on one
dmioctl start vol --takeover
dmioctl -m vol wait
use "read 16384 8192 0x44"
[ "$(status vol .integrity.unverified)" -eq 0 ]

# A write that has reached one leg only.
crash_after "${writes[@]}"
rot s/vol/leg.img 1048576
dmioctl start vol --takeover
dmioctl -m vol wait
cmp n/vol/leg.img s/vol/leg.img
use "read 1048576 4096 0x22"
[ "$(status vol .written)" -eq 4096 ]
dmioctl stop vol
stop_named n s w
