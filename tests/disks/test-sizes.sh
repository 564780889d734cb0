#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Disks can be replaced by slightly smaller ones and grow tenfold, and the sector size does not depend on which of them are
# there (L10).  A setting that is recorded keeps the legs that it needs.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

has_checksums ()
{
  is_whole
  shows '.integrity | [.copies, .all, .to_fill, .lost] | @csv' 2,2,0,0
  serves m data
}

sector_size_of_volume ()
{
  bounded nbdinfo --json "$(dmioctl uri m)" | jq '.exports[0].block_size_minimum'
}

new_disks a b
create_on a b
disk_size=95M new_disks smaller
disk_size=64M new_disks tiny
seal tiny
exits 1 'name a larger disk' replace 1 "${dev[tiny]}"
are_untouched tiny
dmioctl replace 1 "${dev[smaller]}"
has_checksums
disks_hold data a smaller

dmioctl set quorum=2
exits 1 quorum remove 1
dmioctl stop
dmioctl start
write_new data
shows '[.quorum, .in_sync] | @csv' 2,2
dmioctl set quorum=
dmioctl remove 1

# The rest of the disks is there for a volume that was made with --size.
start_over
new_disks a b
dmioctl create m --size 8M "${dev[a]}" "${dev[b]}"
write_new data
dmioctl grow
shows '.size >= 16777216' true
has_checksums

if [ -z "$DMIO_SHORT" ]; then
  enlarge 960M a b
  dmioctl grow
  shows '.size > 870 * 1048576' true
  is_whole
  dmioctl stop
  for disk in a b; do
    has_table $disk gpt
    [ "$(tail -c 512 $disk.disk | head -c 8)" = 'EFI PART' ]
  done
  dmioctl start
  has_checksums
  has_warned ''
fi

start_over
sector_size[b]=4096
new_disks a b
create_on a b
has_table b gpt
[ "$(sector_size_of_volume)" -eq 4096 ]
dmioctl stop
unplug b
dmioctl start
[ "$(sector_size_of_volume)" -eq 4096 ]
write_new data
plug b
has_checksums
disks_hold data a b

# A backup that is served in place keeps that sector size.  A copy that cannot keep its own says so.
dmioctl backup point.img
dmioctl backup rotten.img
dmioctl destroy m
printf X | dd of=rotten.img bs=1 seek=100 conv=notrunc status=none
dmioctl create m --salvage --from rotten.img salvaged
[ "$(sector_size_of_volume)" -eq 4096 ]
dmioctl destroy m
dmioctl import point.img m
[ "$(sector_size_of_volume)" -eq 4096 ]
dmioctl destroy m
dmioctl create m --overwrite --from data "${dev[b]}" 2> said
grep 'sectors of 4096 bytes' said
dmioctl destroy m
dmioctl create m --size 1M small
dmioctl backup --overwrite "${dev[b]}"
dmioctl destroy m
dmioctl import --dry-run "${dev[b]}" m 2> said
grep 'larger sectors' said
