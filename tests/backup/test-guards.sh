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

# both_refuse PATTERN ARGUMENT... TARGET: and a file or region keeps its bytes, or stays absent.
both_refuse ()
{
  local target=${*: -1} before
  before=$(cksum "${target%%,*}" 2>&1 || :)
  exits 1 "$@" --dry-run
  exits 1 "$@"
  [ "$(cksum "${target%%,*}" 2>&1 || :)" = "$before" ]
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

# The image has again what the overlay should have.
hidden_rot ()
{
  local i file
  for i in 1 2 1; do
    change "write -P $i 0 1M"
    dmioctl backup --keep 9 returned
  done
  file=$(echo returned.dmpoints/00000001-*)
  scribble "$file" $(($(stat -c %s "$file") - 500000))
  exits 2 ' 1 .* damaged' backup verify returned
}

# unsampled_rot_in TARGET IMAGE: samples would hardly find it.
unsampled_rot_in ()
{
  local i
  for i in 1 2; do
    change "write -P $i 6M 64k" "write -P $i 40M 64k"
    dmioctl backup --keep 2 "$1"
  done
  decay "$2" $((40 * 1048576))
  exits 2 'had rotted' backup "$1"
  dmioctl backup verify "$1"
  decay "$2" 50000000
  exits 1 'has rotted' backup --full --exec false "$1"
  exits 2 'had rotted' backup "$1"
  cmp -n 64M large "$2"
}

unsampled_rot ()
{
  on there
  dmioctl create m --size 64M large
  unsampled_rot_in sparse sparse
  unsampled_rot_in "$(at vault | sed 's/?/sparse?/')" vault/sparse.dmbackup/leg.img
  [ "$(count_events backup-damaged)" -eq 4 ]
  [ -z "$(find "$DMIO_ROOT" -name '*.damaged')" ]
  dmioctl restart m
  [ "$(status m '.backups[].failure' | xargs)" = 'null null' ]
  dmioctl destroy m
  dmioctl backup delete --yes "$(at vault | sed 's/?/sparse?/')"
  on here
}

damaged_volume ()
{
  local i
  on there
  dmioctl create m --size 2M sick
  three_points ruled
  dmioctl backup single
  change 'write -P 4 0 1M'
  dmioctl stop m
  decay sick 5000
  dmioctl start m
  for i in 4 5 6 7; do
    exits 2 'damaged in the volume' backup ruled
  done
  [ "$(points_of ruled)" = '1 2 3 5 6 7' ]
  exits 2 ' 3 .* whole' backup verify ruled
  exits 2 'damaged in the volume' backup single
  [ "$(points_of single)" = 2 ]
  dmioctl destroy m
  on here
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
  exits 1 'enlarged.*count=' backup verify grown,sector=0
  dmioctl backup verify grown,sector=0,count=18440
  sends 0 grown,sector=0
  truncate -s 14M grown
  dmioctl backup verify grown,sector=0
  restores grown,sector=0@latest legs/a
  both_refuse enlarged backup delete --yes grown,sector=0
  scribble grown 13000000
  both_refuse 'new part is not empty' backup grown,sector=0
  exits 1 'failed to freeze' backup --overwrite --exec false grown,sector=0
  restores grown,sector=0@2 legs/a
  [ "$(grep -ao 'DMIO BAK' grown | wc -l)" -eq 1 ]
  # The mirror has not recorded this size.
  truncate -s 20M grown
  sends 0 grown,sector=0
  truncate -s 24M grown
  scribble grown 3000000
  both_refuse 'changed by somebody else' backup grown,sector=0
}

# Another disk gets the name, and has a backup in a partition, which may end where the disk does.
partitioned ()
{
  local count
  change 'write -P 9 0 2M'
  make_regions 16M swapped
  dmioctl backup swapped,sector=0
  for count in 30720 20480; do
    rm swapped
    make_regions 16M swapped
    dmioctl backup swapped,sector=2048,count=$count
    both_refuse 'changed by somebody else' backup swapped,sector=0
  done
  exits 1 'is no backup' backup verify swapped,sector=0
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

  # The disk that was used last gets another rule, and is retired.
  mount --bind two usb
  dmioctl backup prune --keep 30 usb/image
  dmioctl backup delete --yes usb/image
  umount usb
  dmioctl restart m
  both_refuse 'has vanished' backup usb/image
  mount --bind one usb
  exits 0 'gets the rule --keep 30' backup usb/image
  dmioctl backup delete --yes usb/image
  umount usb
  dmioctl backup forget usb/image
  dmioctl backup usb/image
  exits 0 'keep: none' backup list usb/image
}

verbs ()
{
  ! echo n | bounded script -qec "${no_aslr[*]} $DMIOCTL backup restore" asked || die "it has gone on"
  grep 'no command.*--from' asked
  [ ! -e restore ]
  exits 0 'no command.*--from' backup restore
  is_current restore
}

taken_from_reader ()
{
  local target named
  named=$(at vault | sed 's/?/read?/')
  dmioctl create small --size 1M small
  for target in wanted "$named"; do
    dmioctl -m m backup "$target"
    serve_point "$target"
    exits 1 'being read' import --dry-run "$target" new
    exits 1 'being read' import "$target" new
    both_refuse 'being read' -m small backup --overwrite "$target"
    [ "$target" = "$named" ] || exits 1 'being read' create new --overwrite "$target"
    bounded qemu-img compare -f raw -F raw "$(< served)" "$(dmioctl uri m)"
    end_serving
    dmioctl -m small backup --overwrite "$target"
  done
  dmioctl -m small backup --exec "! ${no_aslr[*]} ${DMIOCTL@Q} backup prune ${named@Q} 2> busy" "$named"
  grep 'try again when that has ended' busy
  dmioctl destroy small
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
                          vanished_export readers hidden_rot unsampled_rot damaged_volume partitioned \
                          verbs taken_from_reader}; do
  $case
done
dmioctl stop m
stop_named vault
