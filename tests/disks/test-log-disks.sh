#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Disks that have only a copy of the log, spares, and halves of a mirror, when names and histories are mixed up.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
requires mkfs.ext4 e2fsprogs
set -x

create_with_log ()
{
  start_over
  new_disks a b l
  dmioctl create m --log "${dev[l]}" "${dev[a]}" "${dev[b]}"
  write_new data
  is_whole
}

# It is late at two starts, and a leg has its name.  It is missed by that name, and taken back.
create_with_log
dmioctl stop
first=${dev[a]} second=${dev[b]} third=${dev[l]}
unplug a b l
plug a "$third"
plug b "$first"
for _ in 1 2; do
  dmioctl stop
  dmioctl start
  has_causes log-copy-unused
  exits 1 "could not be opened.*$third" status --check
done
plug l "$second"
is_whole
shows .log.copies 3

# It is pulled, and a new leg gets its name.  Both have their copies in the end.
pull l
make_regions "$disk_size" c.disk
plug c "$second"
dmioctl add "${dev[c]}"
plug l
is_whole
shows .log.copies 4
dmioctl remove 2
unplug c

# It went with one half of a split brain, and the user chooses the other.
pull a
write_new other-data
dmioctl stop
unplug b l
plug a
dmioctl destroy m
dmioctl import "${dev[a]}"
write_new data
dmioctl destroy m
plug b
plug l
seal b l
exits 0 'another history' import "${dev[a]}"
serves m data
dmioctl stop
are_untouched b l

# Only the half that was served elsewhere was written, so the one of this host gets its data.
start_over
new_disks a b
create_on a b
dmioctl stop
unplug a
DMIO_ROOT=$tmp/elsewhere dmioctl import "${dev[b]}"
DMIO_ROOT=$tmp/elsewhere write_new data
DMIO_ROOT=$tmp/elsewhere dmioctl stop
unplug b
plug a
dmioctl start
dmioctl stop
plug b
dmioctl start
serves m data
is_whole
dmioctl stop
disks_hold data a b

# A leg has died, and after a reboot the spare has its name.
new_disks spare
dmioctl start
dmioctl set spare-after=1s
dmioctl spare add "${dev[spare]}"
dmioctl stop
name=${dev[b]}
unplug b spare
plug spare "$name"
dmioctl start
wait_for has_told spare-used
is_whole
disks_hold data a spare

# A new disk with the name of a leg that is missing replaces another, and that leg still returns.
dmioctl stop
unplug spare
dmioctl start
make_regions "$disk_size" c.disk
plug c "$name"
dmioctl replace 0 "$name"
plug spare
is_whole
disks_hold data spare c

# A dry run foresees that a disk cannot be written.
start_over
new_disks a b
create_on a b
dmioctl stop
unplug b
blockdev --setro "${dev[a]}"
exits 1 'cannot be written' start --dry-run m
exits 1 'cannot be written' start m
blockdev --setrw "${dev[a]}"
plug b

# A spare that has got a file system and another name is added again, and is listed once.
dmioctl start
new_disks spare
dmioctl spare add "${dev[spare]}"
pull spare
mkfs.ext4 -qF -E nodiscard spare.disk
plug spare
dmioctl spare add --overwrite "${dev[spare]}"
shows '.spares | length' 1
is_whole
dmioctl stop

# A copy of the mirror takes that spare.  The original follows it neither as a leg nor as a spare.
copy_disk a clone
plug clone
dmioctl import "${dev[clone]}" n
write_new other-data n
dmioctl -m n replace 1 "${dev[spare]}"
dmioctl -m n wait --timeout "$patience"
exits 1 'copy of this mirror' -m n spare add "${dev[b]}"
dmioctl destroy n
exits 0 '^mirror: +n,' examine "${dev[clone]}"
seal clone spare
unplug a
dmioctl start m
serves m data
wait_for has_causes leg-not-in-sync spare-unusable
dmioctl stop m
are_untouched clone spare
