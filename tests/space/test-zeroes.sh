#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Zeroes in the middle of a file's data reach the medium, although ext4 has no room to split an extent (E10).

DMIO_SPACE_FS=ext4
# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
requires mkfs.ext4 e2fsprogs
requires qemu-io qemu-utils
is_root || skip "only root can mount loop devices"
set -x

small one 24
small two 24
dmioctl create vol --size 8M one/a.img two/b.img
restart_with vol quorum=2
dmioctl -m vol wait

# The inode has room for four extents.
for mib in 0 2 4 6; do
  bounded qemu-io -f raw -c "write -P 1 ${mib}M 64k" -c flush "$(dmioctl uri vol)"
done
brim one
bounded qemu-io -f raw -c 'write -z 3584 57344' -c flush "$(dmioctl uri vol)"
dmioctl -m vol scrub start --wait
holds one/a.img 3584 57344 0
holds one/a.img 0 3584 1
dmioctl stop vol
