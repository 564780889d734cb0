#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# After all machines have lost their caches, the first flush of each connection fails (Q3).  The device of
# 'dmioctl attach' repeats its writes, so it has lost none, and gives no error.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
[ -w /dev/loop-control ] || skip "it needs root and loop devices"
requires_python_nbd
set -x

# No module is loaded for this test.
mkdir no-modules
ln -s /bin/false no-modules/modprobe
PATH=$tmp/no-modules:$PATH

for m in n s w; do
  boot $m
done
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl set reconnect-window=1h
ask vol "write 65536 4096 6" "kill $(< "$DMIO_ROOT/run/dmio/vol/pid")"
kill_named n s w
for m in n s w; do
  boot $m
done
dmioctl start vol

random_file data 4096
device=$(dmioctl attach vol)
failed=0
bounded dd if=data "of=$device" conv=fsync,notrunc || failed=1
refusal=$(dmioctl create other --overwrite "$(dmioctl uri vol)" 2>&1) && failed=1
dmioctl detach vol
[[ $refusal == *"is attached as $device"* ]]
[ $failed -eq 0 ]
ask vol "flush EIO" flush
dmioctl wait
dmioctl stop vol
cmp -n 4096 data n/vol/leg.img
stop_named n s w
