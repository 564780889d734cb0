#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# At a start, neither the log nor the data of a disk can be read.  It returns when its log shows it
# to be no newer, and is not written before that (L8).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

uri="nbd+unix:///?socket=$DMIO_ROOT/run/dmio/m.sock"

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

mark_data ()
{
  mark "$1" "$data_sector" 2048
}

leaves_it_alone ()
{
  dmioctl start m
  client 'read 0 4096 0x22' 'write 8192 4096 0x44' flush
  exits 1 " --overwrite" add "${dev[a]}"
  dmioctl stop m
  cmp medium newer
}

new_weak_disk a
new_disks b
create_on a b
data_sector=$(dmioctl examine --json "${dev[a]}" | jq '.leg.data_offset / 512')
client 'write 0 65536 0x11' flush
dmioctl stop m

mark_log 1
mark_data 1
dmioctl start m
shows '.legs[0].state' missing
client 'write 0 4096 0x22' flush
mark_data 0
mark_log 0
dmioctl wait --timeout "$patience"
dmioctl stop m

# The disk is served alone on another host, which the state file of this one cannot know.
unplug b
start_nbdkit "$DMIO_PLUGIN" "${dev[a]}" degraded=yes
client 'write 0 4096 0x33' flush
stop_server
uri="nbd+unix:///?socket=$DMIO_ROOT/run/dmio/m.sock"
plug b
cp medium newer

mark_log 1
mark_data 1
leaves_it_alone
leaves_it_alone
mark_data 0
leaves_it_alone
