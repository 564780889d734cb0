#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The mirror goes on from an image of one disk.  The other disk alone has a later write, and keeps
# it (L2, L8).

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

# The server crashes just after the first write that the image lacks.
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

# The image was taken while the other disk was away, which has then joined in the same epoch.
new_disks a b
create_on a b
pull_idle b
write_new data
dmioctl stop m
copy_disk a image
plug b
dmioctl start m
is_whole
write_new data
dmioctl stop m
name=${dev[a]}
unplug a b
cp --sparse=always image.disk a.disk
plug a "$name"
DMIO_ROOT=$tmp/elsewhere
make_root
dmioctl import "${dev[a]}"
for _ in {1..8}; do
  write_new other
  dmioctl restart m
done
dmioctl stop m
DMIO_ROOT=$tmp/root
seal a
plug b
exits 0 'region 0 .* is missing .*split brain' start m
serves m data
dmioctl stop m
are_untouched a
