#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A mirror takes no snapshot directory, backup or spare that lies on itself, whichever file system is
# in between.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
requires mkfs.btrfs btrfs-progs
set -x

# is_refused DIRECTORY
is_refused ()
{
  truncate -s 128M "$1/spare"
  exits 1 'lies on this mirror itself' snapshot create --dir "$1" m@s
  exits 1 'lies on it' -m m backup "$1/backup"
  exits 1 "'.*spare'.*(itself|this mirror)" -m m spare add "$tmp/$1/spare"
}

dmioctl create m --size 128M legs/a legs/b
dev=$(dmioctl attach m)

mkfs.btrfs -qK "$dev"
mount "$dev" mnt
is_refused mnt
btrfs subvolume create mnt/sub
is_refused mnt/sub
umount mnt

mkfs.ext4 -qF "$dev"
mkdir mnt/hidden
mount -t tmpfs none mnt/hidden
at_exit "umount -ql $tmp/mnt/hidden"
mount "$dev" mnt
is_refused mnt
mkdir mnt/hidden
is_refused mnt/hidden
mkdir lower merged mnt/{upper,work}
mount -t overlay -o "lowerdir=$tmp/lower,upperdir=$tmp/mnt/upper,workdir=$tmp/mnt/work" none merged
at_exit "umount -ql $tmp/merged"
is_refused merged
umount merged

# Another mirror lies on this one.
dmioctl create n --size 16M mnt/n
mkfs.ext4 -q "$(dmioctl attach n)"
mount "$DMIO_ROOT/dev/dmio/n" merged
is_refused merged
umount merged
dmioctl detach n
exits 1 'lies on it' -m m backup --overwrite "$(dmioctl uri n)"
dmioctl stop n
umount mnt
umount mnt/hidden

# The volume is mounted over its own legs.  No log copy is made on it, and writes go on.
mount "$dev" legs
at_exit "umount -ql $tmp/legs"
for _ in {1..15}; do
  bounded dd if=/dev/zero of=legs/file bs=64K count=1 conv=fsync status=none
  sleep 1
done
! compgen -G 'legs/[ab].*' || die "the mirror has made a file on itself"
exits 1 'hides its leg' restart m
umount legs

# Another mirror has a copy of its log on this one.
mount "$dev" mnt
dmioctl create o --size 16M o.a o.b
dmioctl -m o log add "$tmp/mnt/log"
mkfs.ext4 -q "$(dmioctl attach o)"
mount "$DMIO_ROOT/dev/dmio/o" merged
exits 1 'lies on it' -m m log add "$tmp/merged/log"
umount merged
dmioctl detach o
dmioctl stop o
umount mnt

dmioctl detach m
dmioctl stop m
