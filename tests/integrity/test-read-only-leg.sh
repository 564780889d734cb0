#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg's file system is read-only at a start.  When it can be written again, the leg returns with
# its copies of the log and the checksums, and can then serve alone; but it is not overwritten if it
# has served elsewhere.  A read-only log copy still shows a stale leg.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=integrity/rot.sh
. "$srcdir/integrity/rot.sh"
set -x

mkdir disk
mount -t tmpfs -o size=64M,nr_inodes=99 tmpfs disk || skip "a tmpfs needs root"
at_exit "umount -l $tmp/disk"
dmioctl create vol --size 8M disk/a legs/b
dmioctl stop vol
mount -o remount,ro disk
dmioctl start vol
use "write 0 8192 0x11" flush
[ "$(status vol .in_sync)" -eq 1 ]

mount -o remount,rw disk
dmioctl -m vol wait
dmioctl -m vol status --check
dmioctl stop vol
rm legs/b*
rot disk/a 4096
dmioctl start vol
use "read 0 4096 0x11" "read 4096 4096 0 EIO"
dmioctl destroy vol

# The server lets go of the disk, which is used alone meanwhile.
dmioctl create vol --size 8M disk/c legs/d
dmioctl stop vol
mount -o remount,ro disk
dmioctl start vol
use "write 0 4096 0x22" flush
[ -z "$(find "/proc/$(< "$DMIO_ROOT/run/dmio/vol/pid")/fd" -lname "$tmp/disk/*")" ]
signal_server STOP vol
mount -o remount,rw disk
start_nbdkit "$DMIO_PLUGIN" disk/c degraded=yes
client "write 0 4096 0x33" flush
stop_server
signal_server CONT vol
wait_for has_event 'split-brain' .
holds disk/c 0 4096 0x33
dmioctl destroy vol

# A sidecar that the start cannot create is missed, and is made later.
rm disk/*
dmioctl create vol --size 8M disk/e legs/f
dmioctl stop vol
rm disk/e.*
mount -o remount,nr_inodes=2 disk
dmioctl start vol
exits 1 'e.dmlog' status vol --check
mount -o remount,nr_inodes=99 disk
dmioctl -m vol wait
[ -s disk/e.dmlog ]
dmioctl destroy vol

# A copy that was moved to a disk is read-only, and then away when its leg returns.
rm disk/*
mkdir gone
dmioctl create vol --size 8M legs/i legs/j
dmioctl -m vol log move 0 disk/log
dmioctl stop vol
mount -o remount,ro disk
dmioctl start vol
dmioctl stop vol
mount -o remount,rw disk
mv legs/i* disk/log* gone
dmioctl start vol
use "write 0 4096 0x55" flush
printf x | dd of=gone/i bs=1 seek=8192 conv=notrunc status=none
mv gone/i.* gone/i legs
wait_for has_event leg-stuck 'may have writes that this mirror has not'
holds legs/i 0 4096 0
rm legs/i.dmlog
dmioctl -m vol add --overwrite 0
dmioctl -m vol wait
dmioctl destroy vol

# The start makes a log= file in an empty mount point.  It does not hide the newer one.
make_regions 8M disk/k legs/l
line=("$tmp/disk/k" "$tmp/legs/l" "log=$tmp/disk/k.log" "log=$tmp/legs/l.log" degraded=yes)
start_nbdkit "$DMIO_PLUGIN" "${line[@]}" init=clean
stop_server
start_nbdkit "$DMIO_PLUGIN" "$tmp/disk/k" "log=$tmp/disk/k.log" degraded=yes
client "write 0 4096 0x66" flush
stop_server
mount --move disk gone
start_nbdkit "$DMIO_PLUGIN" "${line[@]}"
mount --move gone disk
wait_for grep 'region.*split brain' "$server_log"
stop_server
holds disk/k 0 4096 0x66

rm disk/*
dmioctl create vol --size 8M legs/g legs/h
dmioctl -m vol log add disk/log
dmioctl -m vol fail 1
use "write 0 4096 0x44" flush
dmioctl stop vol
rm legs/g* "$DMIO_ROOT/var/lib/dmio/vol.state"
mount -o remount,ro disk
exits 1 'no (region|leg) that is in sync' start vol
