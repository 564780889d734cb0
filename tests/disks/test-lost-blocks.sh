#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# One of two disks dies, and the other has bad sectors.  A new disk joins, and exactly those blocks
# fail until they are written or found (S7).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

uri="nbd+unix:///?socket=$DMIO_ROOT/run/dmio/m.sock"

# each OPERATION REST BLOCK...: a request for each.
each ()
{
  local - block requests=()
  set +x
  for block in "${@:3}"; do
    requests+=("$1 $(( block * 4096 )) 4096 $2")
  done
  client "${requests[@]}" flush
}

# mark BYTE BLOCK...: in the map of bad sectors.
mark ()
{
  "$python" -S -c 'import os, sys
start, byte, *blocks = map(int, sys.argv[1:])
fd = os.open("map", os.O_WRONLY)
for block in blocks:
    os.pwrite(fd, bytes([byte]), start // 512 + block * 8 + 3)' "$data_offset" "$@"
  blockdev --flushbufs "${dev[a]}"
}

crash_and_start ()
{
  local pid
  pid=$(< "$DMIO_ROOT/run/dmio/m/pid")
  kill -KILL "$pid"
  wait_for has_ended "$pid"
  dmioctl start m
}

new_weak_disk a
new_disks b c
create_on a b
data_offset=$(dmioctl examine --json "${dev[a]}" | jq .leg.data_offset)
client "write 0 $(( 8 << 20 )) 0x11" flush
each write 0 50
each zero "" {160..175}
mkdir points
dmioctl snapshot create --dir "$tmp/points" m@before
bounded nbdcopy "$uri" before
each write 0x11 {160..175}
pull b
each write 0x11 0
printf used | dd "of=${dev[c]}" bs=1 seek=$(( data_offset + 50 * 4096 )) conv=fsync status=none

# With more ranges than the list takes, the resync waits until some have been written.
mark 1 50 {100..199} {1000..1438..2}
dmioctl replace 1 "${dev[c]}"
wait_for shows '[.damage[].kind] | group_by(.) | map(length) | join(" ")' '211 10'
each write 0x22 {1420..1438..2}
dmioctl wait --legs --timeout "$patience"
grep 'may have the only right copy' "$DMIO_ROOT/var/lib/dmio/m.messages"

each read 0 50 # its checksum was that of zeroes

# Writes split a range while there is room, and a full list still lets it shrink.
each write 0x22 {101..147..2}
each write '0x22 EIO' 160
each write 0x22 199

# The old disk reads blocks after all.  The checksum shows one to be right, and the log the other.
crash_and_start
mark 0 1000
each read 0x11 1000
dmioctl integrity off
crash_and_start
mark 0 1002
each read 0x11 1002

dmioctl remove 0
for step in true 'dmioctl integrity on' crash_and_start; do
  $step
  client "write $(( 100 * 4096 + 512 )) 512 0x33 EIO"
  each read '0 EIO' {100..146..2} {148..198} {1004..1418..2}
  each read 0x22 {101..147..2} 199 {1420..1438..2}
  each read 0x11 99 200 1000 {1001..1439..2}
done

# A copy lacks the same blocks, also without checksums.
dmioctl set reconnect-window=1
dmioctl stop m
dmioctl create copy --from "${dev[c]}" copy.img
dmioctl integrity off copy
uri=$(dmioctl uri copy) each read '0 EIO' 100 1004
dmioctl destroy --yes copy

# The rollback has to write into the middle of a range while the list is full.
dmioctl start m
each write 0x22 149 151
wait_for dmioctl snapshot rollback --yes m@before
crash_and_start
serves m before
shows '.damage | length' 0
