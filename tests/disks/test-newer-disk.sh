#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# An image is taken of one disk of an idle mirror, whose server crashes just after the next write.
# The mirror goes on from the image.  The other disk alone has that write, and keeps it (L2, L8).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

# The next write has to begin a lease.
idle_since_start ()
{
  dmioctl restart m
}

# The lease of the last write still holds, so the next needs only a dirty bit.
idle_since_write ()
{
  write_new data
  wait_for eval "dmioctl log ${dev[a]} | grep '^0 bytes dirty'"
}

for idle in idle_since_start idle_since_write; do
  new_disks a b
  create_on a b
  $idle
  copy_disk a image
  write_new data
  signal_server KILL m
  name=${dev[a]}
  unplug a b
  seal b
  cp --sparse=always image.disk a.disk
  plug a "$name"
  dmioctl start m
  plug b
  wait_for has_told leg-stuck "${dev[b]}.*--overwrite"
  dmioctl stop m
  disks_hold data b
  are_untouched b
  start_over
done
