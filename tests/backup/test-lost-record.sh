#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# S8: a start forgets the snapshots and settings only on the user's word.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
set -x

# spoil_record FILE: and its duplicate.
spoil_record ()
{
  local offsets offset
  offsets=$(grep -abo precious "$1" | cut -d: -f1)
  for offset in $offsets; do
    scribble "$1" "$offset"
  done
}

dmioctl create m --size 4M a.img b.img
dmioctl snapshot create precious
dmioctl stop m

spoil_record a.img.dmlog
mv b.img.dmlog away
exits 1 'snapshots, settings.*bring back' start m
mv away b.img.dmlog
dmioctl start m
snapshots_are 'precious whole 2'
dmioctl stop m

spoil_record a.img.dmlog
spoil_record b.img.dmlog
exits 1 'snapshots, settings.*degraded=yes' start m
sed -i s/degraded=auto/degraded=yes/ "$DMIO_ROOT/etc/dmio/m.conf"
exits 0 'give the settings again' start m
sed -i s/degraded=yes/degraded=auto/ "$DMIO_ROOT/etc/dmio/m.conf"
dmioctl restart m
dmioctl wait
snapshots_are ''
same a.img {a,b}.img.dmpoints/precious.*.img
dmioctl stop m
