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
requires mkfs.xfs xfsprogs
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
cp -a legs again
dmioctl import again/a test
dmioctl snapshot create test@mine
exits 0 'mine.* stays' destroy --data --yes m
restores test@mine instant
[ -z "$(find linked -name 'one.*')" ]
dmioctl destroy --data --yes test

# A refused snapshot forgets no directory.
mount_new full 8M ext4
fallocate -l "$(($(df -B1 --output=avail full | tail -1) - 200000))" full/filler
mkdir odd even turns
at_exit "umount -l $(printf %q "$tmp/turns") || :"
mount --bind odd turns
dmioctl create m --from instant legs/b
dmioctl snapshot create --dir turns one
wait_for umount turns
exits 1 'no room' snapshot create --dir full two
[ "$(status m '.snapshots.places[1:][]')" = "$tmp/turns/$(ls odd)" ]

# A bind mount counts, but not that of a bare mount point on itself, which a sandbox makes.
exits 1 'not mounted' snapshot use turns
mount --bind turns turns
exits 1 'not mounted' snapshot use turns
wait_for umount turns

# A disk that returns loses what was deleted meanwhile.  Unknown images are reported.
mount --bind even turns
dmioctl snapshot create two
wait_for snapshots_are 'one whole 2 two whole 2'
dmioctl snapshot delete one
dmioctl restart
wait_for umount turns
mount --bind odd turns
wait_for snapshots_are 'two whole 2'
[ -z "$(find odd -name 'one.*')" ]
dmioctl status --check
touch "$(echo odd/*)/unknown.12345678901.img"
dmioctl snapshot list
has_problem snapshot-degraded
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
mv kept moved
snapshots_are 'one missing 0'

# A directory with the only copy stays named, even if the snapshot is refused.
exits 1 'already.*is in use from now on' snapshot create --dir moved m@one
dmioctl restart m
snapshots_are 'one whole 1'

# The copy that stays is repaired first, and a reader follows it.
change 'write -P 1 0 1M'
dmioctl snapshot create m@two
change 'write -P 2 0 1M'
mkfifo commands
bounded qemu-io -r -f raw "$(dmioctl uri m@two)" < commands > answers &
reader=$!
exec 7> commands
echo 'read -P 1 0 4k' >&7
wait_for grep 'read 4096' answers
mkdir last
dmioctl -m m snapshot use last
wait_for snapshots_are 'one whole 2 two whole 2'
scribble last/*/one.*.img 8192
scribble last/*/one.*.dmbackup 100
dmioctl -m m snapshot forget moved
rm -r moved
snapshot_is one instant
echo 'read -P 1 512k 8k' >&7
exec 7>&-
wait "$reader"
grep 'read 8192' answers

# A link to a directory that has moved is no second copy.
mv last final
dmioctl -m m snapshot use final
ln -s final last
snapshots_are 'one whole 1 two whole 1'
exits 0 'keep the files' -m m snapshot forget last
rm last
snapshots_are 'one whole 1 two whole 1'

# A folder of any name is found in a directory, also by the next server.
mkdir empty elsewhere
mv final/*.dmpoints elsewhere/old.dmpoints
exits 0 "'two' is still missing" -m m snapshot use empty
dmioctl stop m
mv elsewhere/old.dmpoints empty
dmioctl start m
snapshot_is one instant
dmioctl stop m
dmioctl destroy --yes m
dmioctl destroy --yes test

# A label that cannot be rebuilt on a full disk is rebuilt later.
mount_new clones 300M xfs
dmioctl create m --from instant clones/a
dmioctl snapshot create s
scribble clones/a.dmpoints/s.*.dmbackup 100
fallocate -l "$(($(df -B1 --output=avail clones | tail -1) - 500000))" clones/filler
! snapshot_is s instant || die "the disk is not full"
truncate -s 0 clones/filler
snapshot_is s instant
dmioctl snapshot delete s

# A clone is read back where the leg was written, even with the same data.
change 'write -P 1 0 1M'
dmioctl snapshot create --keep 1
change 'write -P 1 0 1M'
dmioctl stop
decay clones/a 8192
dmioctl start
exits 2 damaged snapshot create --keep 1
[ "$(status m '.snapshots.list[].state' | xargs)" = 'whole damaged' ]
dmioctl stop
