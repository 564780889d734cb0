#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A disk answers at its first block, but hangs further on.  The start goes on without it (S8), and
# it joins when it answers again.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

# mark BYTE SECTOR: one block in the map.
mark ()
{
  head -c 8 /dev/zero | tr '\0' "\\$1" | dd of=map "seek=$2" oflag=seek_bytes conv=notrunc status=none
}

new_weak_disk a
new_disks b
create_on a b
dmioctl set timeout=2
dmioctl stop m

# The log, and the second copy of the disk label.
for sector in 2056 2048; do
  at_exit "mark 0 $sector"
  blockdev --flushbufs "${dev[a]}"
  mark 2 $sector
  dmioctl start m
  shows '.legs[0].state' missing
  write_new data
  mark 0 $sector
  is_whole
  dmioctl stop m
  disks_hold data a b
done
