#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Restore points on file systems that clone, fill up and hang.

# shellcheck disable=SC2016  # $1 is for --exec
# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
is_root || skip "loop devices need root"
requires mkfs.xfs xfsprogs
requires mkfs.ext4 e2fsprogs
set -x

# leave DIRECTORY MIB: only so much stays free.
leave ()
{
  sync -f "$1"
  fallocate -l $(($(df -B1 --output=avail "$1" | tail -n 1) - $2 * 1048576)) "$1/filler"
}

names_largest ()
{
  status m '.health.problems[].text' | grep "'one' is the largest"
}

room ()
{
  dmioctl snapshot list --json | jq '.[0].room / 1048576 | floor'
}

mount_new clones 400M xfs
mount_new usb 140M ext4
dmioctl create m --size 80M clones/a legs/b
change 'write -P 1 0 80M' flush
dmioctl backup usb/image
dmioctl snapshot create one
exits 1 'no room.*full copy' snapshot create --dir usb refused
[ "$(status m '.snapshots.places | length')" -eq 2 ]

# A rollback that would fill the disk does not begin.
change 'write -P 2 0 80M' flush
dmioctl snapshot create two
leave clones 4
exits 1 'more room.*nothing was changed' snapshot rollback --yes one
wait_for names_largest

# A deletion frees a leg that has failed for want of room.
change 'write -P 3 0 80M' flush
[ "$(status m '.legs[0].state')" != 'in sync' ]
dmioctl snapshot delete one
dmioctl snapshot delete two
dmioctl wait
cmp clones/a legs/b

# A clone takes room only as the volume changes.
dmioctl remove 1
dmioctl snapshot create one
[ "$(room)" -eq 0 ]
change 'write -P 4 0 8M' flush
[ "$(room)" -eq 8 ]

# A target without room for both images keeps the last, unless the user gives that up.
exits 1 'cannot be kept.*--overwrite' backup usb/image
head -c 80M /dev/zero | tr '\0' '\1' > first
restores usb/image first
exits 0 'updated in place' backup --overwrite usb/image
cmp clones/a usb/image

change 'write -P 5 0 4k'
thaw_at_exit "$tmp/usb"
exits 1 'does not answer within 2 seconds' backup --exec '[ $1 = thaw ] || fsfreeze -f usb' usb/image,timeout=2
exits 0 'backup-failed.*does not answer' events --since 0 --timeout 0
fsfreeze -u usb
dmioctl stop

# A rollback keeps holes, and a copy keeps the size of the sectors.
dmioctl destroy m
truncate -s 120M disk.img
new_disk disk disk.img
# shellcheck disable=SC2154
losetup --sector-size 4096 "$disk"
dmioctl create m --size 1M "$disk" thin
change 'write -P 1 0 4k' 'write -P 1 512k 4k'
dmioctl snapshot create one
change 'write -P 2 0 4k' 'write -P 2 512k 8k'
dmioctl snapshot rollback --yes one
[ "$(du -k thin | cut -f1)" -eq 8 ]
dmioctl backup copy
for source in m@one copy; do
  dmioctl create new --from "$source" new
  [ "$(status new .sector_size)" -eq 4096 ]
  dmioctl destroy --data --yes new
done
dmioctl stop
