#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A restore point has the writes that the kernel still caches for the attached device (D3).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
# shellcheck source=device/table.sh
. "$srcdir/device/table.sh"
set -x

# in_backup and in_snapshot [OPTION...]: make a point, and copy it to the file "point".
in_backup ()
{
  dmioctl -m m backup "$@" saved
  cp saved point
}

in_snapshot ()
{
  dmioctl snapshot create "$@" m@s
  bounded nbdcopy "$(dmioctl uri m@s)" point
  wait_for dmioctl snapshot delete m@s
}

dmioctl create m --size 16M legs/a legs/b
dev=$(realpath "$(dmioctl attach m)")
add_partition
for make_point in in_backup in_snapshot; do
  exec 7< "$dev" 8< "${dev}p1"
  fill "$dev" seek=12
  $make_point
  has bytes point 12
  fill "${dev}p1"
  $make_point
  has bytes point 1
  $make_point --exec "[ \$1 = thaw ] || dd if=bytes of=$dev bs=1M seek=13"
  has bytes point 13
  exec 7<&- 8<&-

  mount_new "${dev}p1"
  echo "made $make_point" > mnt/file
  $make_point
  grep -a -c "made $make_point" point
  # shellcheck disable=SC2016
  $make_point --exec 'fsfreeze $([ $1 = freeze ] && echo -f || echo -u) mnt'
  umount mnt
done

# is_saved TEXT: it is written to descriptor 7, and the next backup has it.
is_saved ()
{
  echo "cached $1" >&7
  dmioctl -s link-to-control backup saved
  grep -a -c "cached $1" saved
}

has_no_loop ()
{
  [ -z "$(losetup -j "$1")" ]
}

# Mounts that are hard to find.
ln -s "$DMIO_ROOT/run/dmio/m/control" link-to-control
mount -o loop "${dev}p1" mnt
is_saved 'on a loop device' 7> mnt/file
exits 1 'is in use' detach m
umount mnt
cp -a "${dev}p1" node
wait_for mount -o loop node mnt
is_saved 'on another node of the device' 7> mnt/file
exits 1 'is in use' detach m
umount mnt
wait_for has_no_loop node
exits 1 'has it open' detach m 7< node
mkdir older
mount -t tmpfs older older
wait_for mount "${dev}p1" mnt
exec 7> mnt/file
python3 -c 'import socket; socket.socket(socket.AF_UNIX).bind("mnt/socket")'
touch socket
mount --bind mnt/socket socket
is_saved 'beside a bound socket'
umount socket
mount -t tmpfs cover mnt
is_saved 'below another mount'
umount mnt
mount --move older mnt
is_saved 'below an older mount'
umount mnt
umount --lazy mnt
is_saved 'without a mount point here'
exec 7>&-

# The device hangs.  The point is made, but not called a success.
settle
exec 7< "$dev"
relay=$(relay m)
kill -STOP "$relay"
fill "$dev" seek=12
exits 1 'image is made, but it may lack writes.*not ended in time' -m m backup --exec-timeout 1 saved
exits 1 'snapshot is made, but it may lack writes' snapshot create --exec-timeout 1 m@hung
told m backup-failed 1
kill -CONT "$relay"
in_backup --exec-timeout 2m
has bytes point 12

# A device that has failed keeps nobody from saving the volume.
kill -KILL "$relay"
wait_for causes m device-failed
in_backup --exec-timeout 2m
exec 7<&-
dmioctl stop m
