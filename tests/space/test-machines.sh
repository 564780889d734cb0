#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The disks of machines run full (E10).

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

for machine in n s w; do
  small $machine 24
  boot $machine
done
on one
dmioctl create quiet --size 4M "$(at n)" "$(at s)" "$(at w),witness"
dmioctl create greedy --size 64M "$(at n)" "$(at s)" "$(at w)"
ask quiet "write 0 4194304 1" flush
is_healthy greedy

# A witness needs no room.
brim w
ask quiet "write 0 4096 2" flush
restart quiet
ask quiet "write 0 4096 1" flush
has quiet 2 3

# One machine is full, and is left out.  Then the others are, and stay.
wait_for warns greedy
load greedy fill mixed=40
[ "$(status greedy '.legs | map(.state == "in sync") | join(" ")')" = "true true false" ]
brim n s w
load greedy rewrite
ask quiet "write 0 4194304 2" flush
has_lost_nothing quiet

# All machines are restarted, and another host takes over.
brim n s w
signal_server KILL quiet
signal_server KILL greedy
kill_named n s w
for machine in n s w; do
  boot $machine
done
on two
for volume in quiet greedy; do
  dmioctl import "$(at n)" $volume
  echo reconnect-window=0 >> "$DMIO_ROOT/etc/dmio/$volume.conf"
  dmioctl start $volume
done
ask quiet "read 0 4194304 2" "write 0 4194304 3" flush
wait_for has quiet 2 3
load greedy check rewrite

# A trim is the way out.
load greedy trim=0
relieve w
is_whole greedy
wait_for is_healthy greedy

# Rot is neither spread nor blessed by a write that is refused.
ask greedy "write 0 8192 1" flush
restart greedy
brim n s w
for machine in n s; do
  printf rot | dd of=$machine/greedy/leg.img bs=1 seek=5000 conv=notrunc status=none
done
ask greedy "write 7680 8192 1 ENOSPC" "read 0 8192 1" "read 8192 8192 0" flush
has greedy 3 3

# A full machine that the quorum needs goes away during a write, for which only the other has room.
# The second time it is silent at first, until the mtime window has to be extended (S4).
kill_named w
relieve n
for silence in 0 12; do
  ask greedy "write 0 4096 1" flush
  brim s
  kill -STOP "${named_pid[s]}"
  ask greedy "write 8192 131072 2 ENOSPC" &
  writer=$!
  wait_for holds n/greedy/leg.img 8192 131072 2
  sleep $silence
  kill_named s
  boot s
  wait $writer
  ask greedy "read 8192 131072 0" flush
done
ask greedy "trim 0 8192" flush
dmioctl stop greedy
dmioctl stop quiet
stop_named n s
