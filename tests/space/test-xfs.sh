#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# XFS frees a range in order to zero it.  The checksums of fully allocated legs keep their room all
# the same when other files have taken every block (E10).

export DMIO_SPACE_FS=xfs
# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
requires mkfs.xfs xfsprogs
set -x

# Writes leave some blocks that fallocate can still take.
take_all ()
{
  local directory size
  for directory; do
    touch "$directory/.filler"
    for size in 16M 1M 64K 4K; do
      while fallocate -o "$(stat -c %s "$directory/.filler")" -l $size "$directory/.filler"; do :; done
    done
    sync "$directory/.filler"
  done
}

for side in one two; do
  small $side 200
  fallocate -l 160M $side/leg.img
done
dmioctl create thick one/leg.img two/leg.img
dmioctl -m thick wait --timeout 60
uri=$(dmioctl uri thick)
client "write 0 4096 1" flush
take_all one two
room=$(stat -c %b one/leg.img.dmsum)
for mib in 30 60 90 120; do
  client "write $(( mib << 20 )) 4096 2" "write $(( mib + 10 << 20 )) 4096 2" flush
  take_all one two
done
[ "$(stat -c %b one/leg.img.dmsum)" -ge "$room" ] || die "the checksums have given up room"
dmioctl stop thick
