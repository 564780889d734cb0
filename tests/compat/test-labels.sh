#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Disks that 43df8f5 has labelled work as they are.  That release can go on with them after a start, a scrub, a new disk
# and a spare (U1).  'dmioctl upgrade' gives each the second copy of its label and a partition table (L10), also one that
# is away at that moment, and moves no data.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
set -x

earlier=43df8f5

has_second_copy ()
{
  [ "$(dd "if=$1.disk" bs=8 skip=$(( 2048 * 64 )) count=1 status=none | tr -d '\0')" = 'DMIO LG2' ]
}

lacks_labels ()
{
  status m '.missing_features[].feature' | grep -x disk-labels
}

# go_on_with RELEASE DISK...: it finds these under new names, needs to copy nothing, and has all data and checksums.
go_on_with ()
{
  local disk legs=$(( $# - 1 ))

  dmioctl stop m
  unplug "${@:2}"
  for disk in "${@:2}"; do
    plug "$disk"
  done
  use_release "$1"
  dmioctl start m
  is_whole
  shows '[.size, .in_sync, .log.copies, .integrity.copies, .written] | @csv' "$size,$legs,$legs,$legs,0"
  serves m data
  cmp -i 1048576 volume.copy volume.first
  dmioctl scrub start --wait | grep 'no difference'
  write_new data
  disks_hold data "${@:2}"
}

build_release $earlier
use_release $earlier
new_disks a b
create_on a b
size=$(status m .size)
random_file data "$size"
bounded nbdcopy --flush data "$(dmioctl uri m)"
cp data volume.first
first_copies ()
{
  head -qc 4096 a.disk b.disk | cksum
}
labels=$(first_copies)

go_on_with today a b
lacks_labels
has_warned ''
go_on_with $earlier a b

# The volume fills the disks of 43df8f5, and a new one of their size has to do.
go_on_with today a b
new_disks c spare
dmioctl add "${dev[c]}"
dmioctl spare add "${dev[spare]}"
is_whole
go_on_with $earlier a b c
shows '.spares | length' 1
[ "$(first_copies)" = "$labels" ]

# With its only copy damaged, a label is repaired as it was.
go_on_with today a b c
zero_sectors a 0 1
dmioctl scrub start --wait
has_told label-repaired
[ "$(first_copies)" = "$labels" ]
go_on_with $earlier a b c

go_on_with today a b c
dmioctl upgrade --dry-run | grep disk-labels
for disk in a b c; do
  ! has_second_copy $disk || die "$disk has changed before the upgrade"
done
pull_idle c
dmioctl upgrade --yes
! lacks_labels || die "the upgrade has not brought the labels"
for disk in a b; do
  has_second_copy $disk
  has_table $disk dos
done
plug c
is_whole
wait_for has_second_copy c
wait_for has_table c dos
has_warned leg-failed
go_on_with today a b c
has_warned ''

# Now the second copies are enough.
dmioctl stop m
for disk in a b c; do
  zero_sectors $disk 0 1
done
go_on_with today a b c
for disk in a b c; do
  has_table $disk dos
done
dmioctl stop m
