#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# One release starts a disk alone and serves nothing, and the other release goes on (S2, U1).
# d8e7ba04 neither shows where its epochs began, nor knows quiet epochs with dirty chunks.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
set -x

earlier=d8e7ba04

# has_inherited NAME: both superblocks of its log count quiet epochs at offset 44.
has_inherited ()
{
  local block
  for block in 257 258; do
    [ "$(od -An -tu4 -j $(( block * 4096 + 44 )) -N4 "$1.disk")" -ne 0 ] || return
  done
}

ends_whole ()
{
  is_whole
  serves m data
  dmioctl scrub start --wait | grep 'no difference'
  dmioctl stop m
  disks_hold data a b
}

build_release $earlier

# The idle start of the earlier release does not hide that the disk is newer than an image.
use_release $earlier
new_disks a b
create_on a b
dmioctl stop m
copy_disk a image
dmioctl start m
write_new data
dmioctl stop m
unplug a
dmioctl start m
dmioctl stop m
unplug b
seal b
use_release today
dmioctl destroy m
plug image
dmioctl import "${dev[image]}"
write_new other
plug b
wait_for has_told leg-stuck "${dev[b]}.*--overwrite"
dmioctl stop m
are_untouched b

# Today's start of one disk fails after a crash.  The earlier release loses nothing by that.
start_over
use_release $earlier
new_disks a b
create_on a b
write_new data
signal_server KILL m
name=${dev[b]}
unplug b
use_release today
! bounded nbdkit -f -U absent/socket "$DMIO_PLUGIN" "${dev[a]}" degraded=yes || die "it has served"
has_inherited a
plug b "$name"
use_release $earlier
dmioctl start m
ends_whole
use_release today
dmioctl start m
ends_whole
