#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Backup disks that take turns, fill up, or look like the volume (B12).  A kill during a prune, or
# during an update after a growth, costs no point and raises no alarm (B7).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
is_root || skip "loop devices need root"
requires mkfs.ext4 e2fsprogs
requires mkfs.xfs xfsprogs
requires mkfs.btrfs btrfs-progs
requires strace strace
requires udevadm udev
set -x

rotation ()
{
  mkdir usb shelf
  mount_new one 20M ext4
  mount_new two 20M ext4
  mount --bind one usb
  dmioctl backup --keep 9,2w usb/image
  umount usb
  for each in two one; do
    mount --bind $each usb
    dmioctl backup usb/image
    exits 0 'keep: 9,2w' backup list usb/image
    umount usb
    touch usb/stray
    dmioctl restart m
    exits 1 'has vanished; mount' backup usb/image
  done
  rm usb/stray
  dmioctl backup --overwrite usb/image
  mv usb/* shelf
  exits 0 'not there any more' backup usb/image

  # The disk hides that image.  Only the last one can have been moved there on purpose.
  mount --bind one usb
  dmioctl backup usb/image
  umount usb
  exits 1 'mount its disk' backup usb/image
  cp -a one/image* usb
  dmioctl backup usb/image
}

fill ()
{
  cat /dev/zero >> "$1/filler" || :
  sync -f "$1"
}

# make_points TARGET: the first needs extents of those after it.
make_points ()
{
  local i
  for i in 1 2 3 4 5; do
    change "write -P $((RANDOM % 255 + 1)) $((i % 2))M 1M"
    dmioctl backup --keep 9 "$1"
    cp legs/a "was.$i"
  done
  mv "$1.dmpoints/00000001-"* "$1.dmpoints/00000001-20200101T120000Z.qcow2"
}

full ()
{
  local type
  for type in ext4:20M xfs:300M btrfs:120M; do
    mount_new "${type%:*}" "${type#*:}" "${type%:*}"
    target=${type%:*}/image
    make_points "$target"
    fill "${type%:*}"
    dmioctl backup prune --keep 2,2y "$target"
    [ "$(points_of "$target")" = '1 4 5' ]
    bounded qemu-img compare -F raw "$target".dmpoints/00000001-* was.1
    fill "${type%:*}"
    change 'write -P 0 0 64k'
    exits 0 'removing point 1' backup --keep 2 "$target"
    dmioctl backup verify "$target"
  done
}

# Each point has other extents, so none is freed, and moving them needs some room.
futile_prune ()
{
  local i
  mkdir tight
  mount -t tmpfs -o size=6M tmpfs tight
  at_exit "umount $(printf %q "$tmp/tight")"
  for i in 0 1 2 3; do
    change "write -P 10$i $((i * 512))k 512k"
    dmioctl backup --keep 9 tight/image
  done
  fill tight
  exits 1 'free a few MiB' backup prune --keep 2y tight/image
  [ "$(points_of tight/image)" = '1 2 3 4' ]
  truncate -s -128K tight/filler
  dmioctl backup prune --keep 2y tight/image
  [ "$(points_of tight/image)" = '1 4' ]
  dmioctl backup verify tight/image
}

killed_prune ()
{
  local n=0 is_killed=true
  mkdir kept small
  make_points kept/image
  mount -t tmpfs -o size=10M tmpfs small
  at_exit "umount $(printf %q "$tmp/small")"
  while $is_killed; do
    rm -rf small/*
    cp -a kept/* small
    fill small
    killed_at fsync $((++n)) backup prune --keep 2y small/image || is_killed=false
    dmioctl backup verify small/image
    dmioctl backup prune --keep 2y small/image
    bounded qemu-img compare -F raw small/image.dmpoints/* was.1
  done
  for ((n = 1; n < 7; n++)); do
    change "write -P $n 0 4k"
    killed_at fsync $n backup kept/image
    dmioctl backup verify kept/image
    dmioctl backup kept/image
  done
}

growth ()
{
  local n=0 size=2048 target=region,sector=0
  make_regions 32M region
  dmioctl backup $target
  cp legs/a last
  change 'write -P 77 0 1M'
  until cmp -s -n 1M legs/a region; do
    killed_at fdatasync $((++n)) backup $target
  done
  for n in 1 2 3 4 5; do
    dmioctl grow --size $((size += 300))K
    killed_at fdatasync $n backup $target
    dmioctl backup verify $target
    restores $target@1 last
  done
  dmioctl backup $target
  is_current region
}

# udev_says DISK PATTERN: with only the rule of dmio, and with a /dev and a /run of its own.
udev_says ()
{
  # shellcheck disable=SC2016  # for the inner shell
  bounded unshare -m bash -ec '
    cp -a "$1" node
    for each in /run /usr/lib/udev /usr/local/sbin; do mount -t tmpfs tmpfs $each; done
    mkdir /usr/lib/udev/rules.d
    # On Debian 13, "udevadm test" runs a program only if it has the name of a helper of udev.
    ln -s /usr/bin/env /usr/lib/udev/ata_id
    sed -E "s/PROGRAM!?=./&ata_id /" "$2/../examples/systemd/59-dmio-member.rules" \
      > /usr/lib/udev/rules.d/59-dmio-member.rules
    ln -s "$3" /usr/local/sbin/dmioctl
    cp -a /dev/null /dev/urandom /run
    mount -t tmpfs tmpfs /dev
    mv /run/null /run/urandom /dev
    mv node "$1"
    udevadm test "/sys/class/block/${1##*/}"' - "$1" "$srcdir" "$DMIOCTL" > udev.text || die "udevadm has failed"
  sed -i 's/^ *//' udev.text
  grep -x "$2" udev.text
}

hidden ()
{
  local disk=''
  make_regions 2M fs
  make_regions 8193K disk
  mkfs.ext4 -q fs
  new_disk disk disk
  bounded nbdcopy fs "$(dmioctl uri m)"
  exits 0 'its UUID or label may lead' backup "$disk"
  udev_says "$disk" ID_FS_TYPE=dmio_backup
  ! grep '^ID_FS_UUID.*=.' udev.text || die "the UUID leads to the backup"
  mkfs.ext4 -q -F -E nodiscard "$disk" 4M
  ! udev_says "$disk" 'ID_FS_TYPE=dmio.*' || die "a new file system is hidden"
  exits 1 --force backup delete --yes "$disk"
  dmioctl backup delete --yes --force "$disk"
  printf 'DMIO LEG' | dd "of=$disk" conv=fsync
  udev_says "$disk" ID_FS_TYPE=dmio_member
}

RANDOM=1
dmioctl create m --size 2M legs/a legs/b
change 'write -P 1 0 2M'
for case in ${DMIO_CASES:-rotation futile_prune killed_prune growth hidden full}; do
  $case
done
dmioctl stop
