#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# D1: a device outlives its server, and maintenance from another host; but not the writes of that host's clients, and it
# repeats nothing then.  'start' does not take a server for running that was taken over.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires_python_nbd
set -x

for m in n s w; do
  boot $m
done
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
device=$(dmioctl attach vol)
on two
dmioctl import "$(at n)"

# A snapshot that another host asks for has the writes in this host's cache (D3).
exec 7< "$device"
head -c 4096 /dev/urandom | tee cached | dd "of=$device" bs=4096 seek=100 conv=notrunc status=none
dmioctl snapshot create vol@cached
exec 7<&-
on one
bounded nbdcopy "$(dmioctl uri vol@cached)" point
cmp -n 4096 cached point 0 409600
wait_for dmioctl snapshot delete vol@cached

# crash_with BLOCK BYTE: the device on the first host has that write still to repeat.
crash_with ()
{
  local server
  on one
  server=$(< "$DMIO_ROOT/run/dmio/vol/pid")
  put "$device" "$1" "$2"
  kill -KILL "$server"
  wait_for has_ended "$server"
  on two
  dmioctl start vol --takeover
}

# Q12: the device waits for the next server here, so the one that has stopped is not dead yet.
on one
dmioctl set dead-after=1h
server=$(< "$DMIO_ROOT/run/dmio/vol/pid")
kill "$server"
wait_for has_ended "$server"
on two
exits 2 dead-after start vol --takeover-if-dead
on one
dmioctl start vol

crash_with 0 1
ask vol "read 0 4096 1"
on one
dmioctl start vol --takeover
put "$device" 1 2
bounded sync "$device"
[ "$(status vol .device.failure)" = null ]

# All machines lose their caches at once, and the device has what they had.
put "$device" 2 7
stop_named n s w
for m in n s w; do
  boot $m
done
bounded sync "$device"
ask vol "read 8192 4096 7"
dmioctl wait vol

crash_with 0 3
put "$device" 1 4 &
waiter=$!
ask vol "write 0 8192 5" flush
dmioctl stop vol
on one
dmioctl start vol
! wait $waiter || die "a request that has waited is carried out"
ask vol "read 0 8192 5"
exits 2 'another server has had the volume' status vol --check

# The new device is idle, and so is its server, which does not hear of the takeover.
wait_for dmioctl attach vol
on two
dmioctl start vol --takeover
ask vol "write 0 4096 6" flush
on one
exits 1 'has not started' start vol
on two
dmioctl stop vol
on one
dmioctl start vol
exits 2 'another server has had the volume' status vol --check
dmioctl attach vol
bounded dd "if=$device" of=seen bs=4096 count=1 iflag=direct
holds seen 0 4096 6

# B11: the lease of an attached snapshot binds only the servers that cannot see its device.
dmioctl detach vol
for name in brief kept; do
  dmioctl snapshot create vol@$name
  dmioctl attach vol@$name
done
dmioctl restart vol
dmioctl detach vol@brief
dmioctl snapshot delete vol@brief
on two
dmioctl start vol --takeover
exits 1 'device of an earlier server' snapshot delete vol@kept
dmioctl stop vol
on one
dmioctl stop vol
stop_named n s w
