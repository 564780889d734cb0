#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Log copies that are read-only, away or on a damaged file system at a start (S9), and what the
# status says of missing members.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=integrity/rot.sh
. "$srcdir/integrity/rot.sh"
set -x

requires debugfs e2fsprogs
mkdir disk gone
mount -t tmpfs -o size=64M tmpfs disk || skip "a tmpfs needs root"
at_exit "umount -l $tmp/disk"

# The only copy is read-only.  The other leg gets the log and the checksums from it.
dmioctl create vol --size 8M disk/a legs/b
use "write 0 8192 0x11" flush
dmioctl stop vol
rm legs/b.*
mount -o remount,ro disk
dmioctl start vol
exits 1 'missing: it is read-only' status vol --check
use "write 8192 4096 0x22" flush
dmioctl stop vol
rot legs/b 4096
dmioctl start vol
use "read 0 4096 0x11" "read 4096 4096 0 EIO" "read 8192 4096 0x22" "write 4096 4096 0x11" flush
mount -o remount,rw disk
dmioctl -m vol wait
cmp disk/a legs/b

# A failed leg that another program holds.
dmioctl -m vol fail 0
dmioctl stop vol
start_nbdkit "$DMIO_PLUGIN" disk/a log=legs/other init=clean
dmioctl start vol
exits 1 "failed until 'dmioctl add'; another program has it open" status vol --check
stop_server
dmioctl destroy vol

# Without a state file nothing would know of the successor, so the user has to move the copy.
make_regions 8M c d
line=(c d "log=$tmp/disk/old" "log=$tmp/legs/new")
start_nbdkit "$DMIO_PLUGIN" "${line[@]}" init=clean
stop_server
mount --bind -o ro legs legs
start_nbdkit "$DMIO_PLUGIN" "${line[@]}" degraded=yes
client "write 0 4096 0x33" flush
stop_server
umount legs
mount -o remount,ro disk
! bounded "${nbdkit[@]}" -U - "$DMIO_PLUGIN" "${line[@]}" degraded=yes --run true 2> said ||
  die "it has started"
grep 'disk/old: .* read-only; .* copy it' said
cp disk/old moved
start_nbdkit "$DMIO_PLUGIN" "${line[@]/disk\/old/moved}" degraded=yes
mount -o remount,rw disk
client "read 0 4096 0x33"
stop_server

# An added copy stays a member while it is read-only or away.
dmioctl create vol --size 8M legs/e legs/f
dmioctl -m vol log add disk/log
dmioctl stop vol
mount -o remount,ro disk
dmioctl start vol
exits 1 'disk/log: it is read-only' status vol --check
dmioctl stop vol
mount -o remount,rw disk
mv disk/log gone
dmioctl start vol
exits 1 'disk/log' status vol --check
mv gone/log disk
dmioctl -m vol wait
[ "$(status vol .log.copies)" -eq 3 ]
for step in add:3 remove:2; do
  dmioctl stop vol
  rm disk/log*
  dmioctl start vol
  dmioctl -m vol log "${step%:*}" "$tmp/disk/log"
  dmioctl restart vol
  dmioctl -m vol wait
  [ "$(status vol .log.copies)" -eq "${step#*:}" ]
done
dmioctl destroy vol

# A damaged inode costs one leg.
truncate -s 32M ext4.img
mkfs.ext4 -q ext4.img
umount disk
mount -o loop ext4.img disk || skip "there is no loop device"
dmioctl create vol --size 8M disk/g legs/h
use "write 0 4096 0x44" flush
dmioctl stop vol
umount disk
debugfs -w -R 'clri g.dmlog' ext4.img
mount -o loop ext4.img disk
exits 0 'missing .its copy of the log cannot be opened' start vol
use "read 0 4096 0x44"
# The server finds the leg's file, examines it, and keeps it out.
is_kept_out () { [ "$(status vol '.legs[0].state')" = failed ]; }
wait_for is_kept_out
exits 1 'failed: its copy of the log cannot be' status vol --check
dmioctl stop vol
