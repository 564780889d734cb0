#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A disk has served on another host, and this one has found it unreadable, or has seen the split
# brain.  When its own log cannot be read later, it is not written without the user's word (L8).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

# mark BYTE FIRST COUNT: in the map of bad sectors.
mark ()
{
  head -c "$3" /dev/zero | tr '\0' "\\$1" | dd of=map "seek=$2" oflag=seek_bytes conv=notrunc status=none
  blockdev --flushbufs "${dev[a]}"
}

mark_log ()
{
  mark "$1" 2056 $(( data_sector - 2056 ))
}

# The state file of this host cannot know of that.
serve_elsewhere ()
{
  unplug b
  start_nbdkit "$DMIO_PLUGIN" "${dev[a]}" degraded=yes
  client 'write 0 4096 0x33' flush
  stop_server
  plug b
  cp medium newer
}

start_without_it ()
{
  unplug a
  dmioctl start m
  write_new data
  dmioctl stop m
  plug a
  losetup --direct-io=on "${dev[a]}"
}

find_it_unreadable ()
{
  unplug a                      # it gets another name
  plug a
  losetup --direct-io=on "${dev[a]}"
  mark 1 0 $(( $(stat -c %s medium) / 512 ))
  dmioctl start m
  shows '.legs[0].state' missing
  dmioctl stop m
  mark 0 0 $(( $(stat -c %s medium) / 512 ))
}

see_split_brain ()
{
  start_without_it
  dmioctl start m
  wait_for shows '.legs[0].reason' 'split brain'
  dmioctl stop m
  exits 0 'region 0 .* is missing .*split brain' start m # its new name is known now
  dmioctl stop m
  exits 0 'split brain' create half --from "${dev[b]}" half.img
  dmioctl destroy --data --yes half
}

becomes_whole ()
{
  dmioctl wait --legs --timeout "$patience"
  dmioctl stop m
  disks_hold data a b
  mark_log 0
  dmioctl start m
  dmioctl wait --timeout "$patience"
  dmioctl stop m
}

new_weak_disk a
new_disks b
create_on a b
data_sector=$(dmioctl examine --json "${dev[a]}" | jq '.leg.data_offset / 512')
dmioctl stop m

for step in find_it_unreadable see_split_brain; do
  serve_elsewhere
  $step
  mark_log 1
  for _ in first second; do
    dmioctl start m
    shows '.legs[0].reason | test("log cannot be read")' true
    write_new data
    exits 1 'log cannot be read.* --overwrite' add "${dev[a]}"
    dmioctl stop m
    cmp medium newer
  done
  dmioctl start m
  dmioctl add --overwrite "${dev[a]}"
  becomes_whole
done

# A disk that is only stale needs no command.
start_without_it
mark_log 1
dmioctl start m
becomes_whole

# The end of a replace does not erase a log that it cannot read.
new_disks c
dmioctl start m
dmioctl fail 0
mark_log 1
cp medium before
dmioctl replace 0 "${dev[c]}"
dmioctl wait --timeout "$patience"
dmioctl stop m
cmp medium before
