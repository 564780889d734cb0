#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# No search for a disk opens an attached device.  A read could wait for the server that searches,
# would take a guest's volume from its host, and keeps the device from being detached.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
requires strace strace
set -x

# finds_nothing MESSAGE COMMAND...
finds_nothing ()
{
  ! bounded strace -f -o calls -P "$dev" -e trace=openat -E ASAN_OPTIONS=detect_leaks=0 \
    "${@:2}" 2> said || die "something was found"
  grep "$1" said
  ! grep openat calls || die "$dev was opened"
}

dmioctl create m --size 8M legs/a legs/b
dev=$(realpath "$(dmioctl attach m)")
absent=$(< /proc/sys/kernel/random/uuid)

for tag in UUID LABEL PARTUUID PARTLABEL; do
  finds_nothing 'no block device has this tag' "$DMIOCTL" create new legs/c "$tag=$absent"
done
finds_nothing "$absent" "$DMIOCTL" import "$absent"

# Nor does it open a loop device whose file lies on the volume.
mkfs.ext4 -q "$dev"
mount "$dev" mnt
truncate -s 1M mnt/image
image=$(losetup --find --show mnt/image)
at_exit "losetup -nO NAME -j $tmp/mnt/image | xargs -r losetup --detach"
dev=$image finds_nothing 'no block device has this tag' "$DMIOCTL" create new legs/c "UUID=$absent"
losetup --detach "$image"
wait_for umount mnt

# A program that does have it open is named.
sleep 180 7< "$dev" &
sleeper=$!
at_exit "kill $sleeper 2> /dev/null"
wait_for grep -x sleep "/proc/$sleeper/comm"
exits 1 "process $sleeper .sleep. has it open" detach m
kill $sleeper
wait $sleeper || true

# udev is waited for, however slow it is.  Its file "queue" shows that it is at work.
mount -t tmpfs tmpfs /run
mkdir /run/udev
touch /run/udev/queue
exec 7< "$dev"
sleep 4 &
exec 7<&-
dmioctl detach m
umount /run
dmioctl stop m
