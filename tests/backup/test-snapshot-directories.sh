#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# B12: a directory for snapshots is known by its file system, has one owner, and can be given up.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
is_root || skip "loop devices need root"
requires mkfs.ext4 e2fsprogs
set -x

random_file instant 1048576
mount_new usb 32M ext4
mount_new second 32M ext4
mkdir {usb,second}/sub
dmioctl create m --from instant legs/a
dmioctl snapshot create --dir usb/sub one
folder=$(echo usb/sub/*)

# Not even a folder of that name makes a bare mount point the directory.
wait_for umount usb
mkdir usb/sub
exits 1 'not mounted' snapshot create --dir usb/sub two
mkdir "$folder"
dmioctl restart
dmioctl snapshot create two
has_problem snapshot-degraded
[ -z "$(ls "$folder")" ]

# Another disk may take its turn, be emptied, and have a second path.
mount --bind second usb
dmioctl snapshot create --dir usb/sub three
wait_for snapshots_are 'one whole 2 two whole 2 three whole 2'
dmioctl snapshot delete two
dmioctl snapshot delete three
rm -r "$folder"
dmioctl snapshot create two
wait_for snapshots_are 'one whole 2 two whole 2'
dmioctl snapshot delete two
dmioctl snapshot create --dir second/sub two
snapshots_are 'one whole 2 two whole 2'

exits 1 'is no directory for snapshots' snapshot forget legs
wait_for umount usb
rm -r usb/sub
exits 0 'no more snapshots' snapshot forget usb/sub/
dmioctl status --check
same instant second/sub/*/one.*.img
dmioctl snapshot delete one
dmioctl snapshot delete two

mkdir gone
dmioctl snapshot create --dir gone one
dmioctl snapshot delete one
rm -r gone
exits 0 'is forgotten' snapshot create one
dmioctl status --check

# A copy of the leg has the same link to its folder.
dmioctl snapshot create two
dmioctl stop
mv legs/a.dmpoints linked
ln -s "$tmp/linked" legs/a.dmpoints
cp -a legs copied
dmioctl import copied/a test
dmioctl snapshot create test@mine
dmioctl snapshot delete test@mine
dmioctl snapshot delete test@one
dmioctl destroy --data --yes test
same instant linked/{one,two}.*.img
[ -z "$(find linked -name 'mine.*')" ]
dmioctl destroy --data --yes m

# A clone of a disk gets its own copies of what it has inherited.
has_own_copy ()
{
  [ "$(find kept -name 'one.*.dmbackup' | wc -l)" -eq 2 ]
}

disk='' clone=''
make_regions 100M original.disk
new_disk disk original.disk
mkdir kept
dmioctl create m --size 1M --from instant "$disk"
dmioctl snapshot create --dir kept one
exits 1 "only right copy of snapshot 'one'" snapshot forget kept
dmioctl stop
cp original.disk clone.disk
new_disk clone clone.disk
dmioctl start
dmioctl import "$clone" test
dmioctl snapshot create --dir kept test@mine
wait_for has_own_copy
dmioctl snapshot delete test@one
dmioctl stop test
snapshot_is one instant
dmioctl -m m snapshot forget --force kept
exits 1 'name a directory' snapshot create m@two
dmioctl stop m
