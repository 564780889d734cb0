#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A labelled disk has a partition (L10).  All works while the kernel shows that; whoever names it in place of the disk is
# told so, and other programs do not take it for empty.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
requires partx util-linux
set -x

# show_partition NAME...: a kernel may be built without support for the table.
show_partition ()
{
  local name
  for name; do
    partx --update "${dev[$name]}"
    wait_for test -b "${dev[$name]}p1"
  done
}

# is_refused ARGUMENT...
is_refused ()
{
  exits 1 "${dev[c]}p1: is the partition .*name the whole disk, ${dev[c]}\b" "$@"
}

new_disks a b c
create_on a b c
dmioctl stop
unplug a b c
for disk in c b a; do
  plug $disk
  show_partition $disk
  [ "$(blkid -p -o value -s TYPE -s PTTYPE "${dev[$disk]}p1")" = dos ]
done
dmioctl start
is_whole
shows '[.in_sync, .written] | @csv' 3,0

pull b
write_new data
plug b
show_partition b
is_whole
disks_hold data a b c

dmioctl fail "${dev[c]}"
seal c
partition=${dev[c]}p1
is_refused examine "$partition"
is_refused log "$partition"
is_refused import "$partition" other
is_refused create other --overwrite "$partition" legs/1
is_refused create other --from "$partition" legs/1 legs/2
is_refused add --overwrite "$partition"
is_refused replace --overwrite 2 "$partition"
is_refused move 2 "$partition"
is_refused spare add --overwrite "$partition"
is_refused log add --overwrite "$partition"
is_refused backup --overwrite "$partition"
are_untouched c
[ -z "$(ls legs)" ]
dmioctl add "${dev[c]}"
is_whole

dmioctl destroy m
dmioctl import "${dev[b]}"
is_whole
serves m data
dmioctl destroy m
dmioctl create m --overwrite "${dev[a]}" "${dev[b]}"
write_new data
dmioctl add --overwrite "${dev[c]}"
is_whole
disks_hold data a b c
dmioctl stop
