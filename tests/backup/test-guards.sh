#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Rot, lost labels, failed updates and disks that change cost no whole point and no other data.  A dry
# run agrees with the real one (B5, B11, B12).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
is_root || skip "mounts need root"
requires mkfs.ext4 e2fsprogs
requires mkfs.xfs xfsprogs
set -x

three_points ()
{
  local i
  for i in 1 2 3; do
    change "write -P $i 0 1M"
    dmioctl backup --keep 3 "$1"
  done
}

# removes NUMBERS ARGUMENT...
removes ()
{
  dmioctl "${@:2}" --dry-run --json > shown
  [ "$(jq '.would_remove[].point' shown | xargs)" = "$1" ]
  dmioctl "${@:2}" 2> said || [ $? -eq 2 ]
  [ "$(awk '/: removing/ { print $4 }' said | xargs)" = "$1" ]
}

both_refuse ()
{
  exits 1 "$@" --dry-run
  exits 1 "$@"
}

rotten_image ()
{
  three_points rotten
  decay rotten 900000
  removes 1 backup prune --keep 1 rotten
  exits 2 ' 2 .* whole' backup verify rotten
  three_points edited
  scribble edited 5000
  both_refuse 'changed by somebody else' backup edited
  both_refuse --force backup delete --yes edited
  removes '' backup --overwrite edited
  removes '1 2' backup edited
  scribble edited 5000
  removes '3 4 5' backup --overwrite --keep 1 edited
}

# rotten_overlay TARGET IMAGE
rotten_overlay ()
{
  local file
  three_points "$1"
  change 'write -P 4 0 1M'
  removes 1 backup "$1"
  file=$(echo "$2".dmpoints/00000003-*)
  scribble "$file" $(($(stat -c %s "$file") - 500000))
  exits 2 damaged backup verify "$1"
  removes '' backup "$1"
  removes '' backup prune "$1"
  removes '2 3' backup "$1"
  removes '4 5 6' backup delete --yes "$1"
}

rotten_overlays ()
{
  rotten_overlay overlaid overlaid
  rotten_overlay "$(at vault)" vault/m.dmbackup/leg.img
}

lost_labels ()
{
  local offset
  three_points bare
  rm bare.dmbackup
  exits 1 'label is damaged or missing' create new --from bare new
  both_refuse 'label is damaged or missing' backup prune bare
  removes 1 backup --overwrite --keep 2 bare
  make_regions 9M part
  for offset in 0 200; do
    dmioctl backup part,sector=0
    scribble part $((9 * 1048576 - 4096 + offset))
    exits 1 'label is damaged' create new --from part,sector=0 new
    exits 1 --force backup delete --yes part,sector=0
    dmioctl backup delete --yes --force part,sector=0
    cmp -n 9M part /dev/zero
  done
}

# serve_far FILE [BYTES]: which cannot be written.
serve_far ()
{
  launch_named far -U "$tmp/far.sock" -t 1 --filter=protect file "$1" ${2:+"protect=$2"}
  await_named far
}

reused_export ()
{
  make_regions 16M far.img
  make_regions 8M fs
  mkfs.ext4 -q fs
  change 'write -P 5 0 8M'
  serve_far far.img 4194304-4200000
  exits 1 'cannot be written' backup "$(uri_of far)"
  exits 0 'no point would' backup --dry-run "$(uri_of far)"
  stop_named far
  dd if=fs of=far.img conv=notrunc status=none
  exits 1 --force backup delete --yes far.img,sector=0
  both_refuse 'changed by somebody else' backup far.img,sector=0
  cmp -n 8M fs far.img
  dmioctl backup --overwrite far.img,sector=0
  is_current far.img
}

enlarged ()
{
  make_regions 9220K grown
  dmioctl backup grown,sector=0
  truncate -s 12M grown
  sends 0 grown,sector=0
  truncate -s 14M grown
  scribble grown 13000000
  both_refuse 'new part is not empty' backup grown,sector=0
  exits 1 'failed to freeze' backup --overwrite --exec false grown,sector=0
  restores grown,sector=0@2 legs/a
  [ "$(grep -ao 'DMIO BAK' grown | wc -l)" -eq 1 ]
  # The mirror has not recorded this size.
  truncate -s 20M grown
  sends 0 grown,sector=0
}

rotation ()
{
  mkdir usb one two
  mount --bind one usb
  exits 1 'failed to freeze' backup --keep 9 --exec false usb/image
  umount usb
  both_refuse 'has vanished' backup usb/image
  for each in one two; do
    mount --bind $each usb
    removes '' backup usb/image
    exits 0 'keep: 9' backup list usb/image
    umount usb
  done
  mount --bind one usb
  exits 1 'failed to freeze' backup --keep 7 --exec false usb/image
  exits 0 'keep: 7' backup list usb/image
  exits 0 'still lists' backup delete --yes usb/image
  umount usb
  both_refuse 'has vanished' backup usb/image
  both_refuse 'cannot be made' backup nowhere/image
  exits 1 'no command.*--from' backup restore
}

vanished_export ()
{
  dmioctl backup "$(at vault)"
  stop_named vault
  mv vault/m.dmbackup aside
  boot vault
  both_refuse 'has vanished' backup "$(at vault)"
  [ ! -e vault/m.dmbackup ]
}

# Until resume_update, an update of the TARGET has written, and has not ended.
pause_update ()
{
  rm -f paused
  change 'write -P 6 0 8M'
  dmioctl backup "$1"
  cp legs/a first
  change 'write -P 7 0 8M'
  TMPDIR=$tmp/spool dmioctl backup "$1" \
    --exec "[ \$1 = thaw ] || { touch paused; while [ -e paused ]; do sleep 0.1; done; }" &
  update=$!
  wait_for test -e paused
}

resume_update ()
{
  rm paused
  wait "$update"
}

readers ()
{
  local disk='' reports
  reports=$(count_events backup-damaged)
  mount_new spool 4M ext4
  mount_new clones 300M xfs
  pause_update clones/image
  serve_point clones/image
  resume_update
  bounded qemu-img compare -f raw -F raw "$(< served)" first
  end_serving

  make_regions 24M disk.img plain.img
  new_disk disk disk.img
  pause_update "$disk"
  exits 1 'is being written' backup verify "$disk"
  exits 1 'is being written' create new --from "$disk@1" new
  resume_update
  serve_point "$disk"
  dmioctl backup verify "$disk"
  end_serving

  # Nothing can hold a point on a plain export, but its loss is no rot.
  serve_far plain.img
  dmioctl backup "$(uri_of far)"
  serve_point "$(uri_of far)" 2> complaints
  change 'write -P 8 0 64k'
  dmioctl backup "$(uri_of far)"
  ! bounded nbdcopy --synchronous "$(< served)" null: || die "another point is served"
  end_serving
  grep 'overwritten while it was read' complaints
  stop_named far
  [ "$(count_events backup-damaged)" -eq "$reports" ]
}

on here
boot vault
dmioctl create m --size 8M legs/a legs/b
for case in ${DMIO_CASES:-rotten_image rotten_overlays lost_labels reused_export enlarged rotation \
                          vanished_export readers}; do
  $case
done
dmioctl stop m
stop_named vault
