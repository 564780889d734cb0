#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A disk is absent at a start, so the log has it as stale.  But it has served on another host.  When
# its own log cannot be read, it is not written without the user's word (L8).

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

new_weak_disk a
new_disks b
create_on a b
data_sector=$(dmioctl examine --json "${dev[a]}" | jq '.leg.data_offset / 512')
dmioctl stop m

# The state file of this host cannot know of that.
unplug b
start_nbdkit "$DMIO_PLUGIN" "${dev[a]}" degraded=yes
client 'write 0 4096 0x33' flush
stop_server
plug b
cp medium newer

mark 1 0 $(( $(stat -c %s medium) / 512 ))
dmioctl start m
shows '.legs[0].state' missing
dmioctl stop m

mark 0 0 $(( $(stat -c %s medium) / 512 ))
mark 1 2056 $(( data_sector - 2056 ))
for _ in first second; do
  dmioctl start m
  shows '.legs[0].state' failed
  write_new data
  exits 1 'log cannot be read.* --overwrite' add "${dev[a]}"
  dmioctl stop m
  cmp medium newer
done

dmioctl start m
dmioctl add --overwrite "${dev[a]}"
dmioctl wait --legs --timeout "$patience"
dmioctl stop m
disks_hold data a b
