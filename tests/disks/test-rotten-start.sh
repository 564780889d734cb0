#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A start finds rot in a sample of one disk.  Until the legs have been compared, the other one may have
# the only right copy of any block, and is not removed (L4).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

new_disks a b
create_on a b
dmioctl -m m set resync-rate=4K
dmioctl stop m
offset=$(dmioctl examine --json "${dev[a]}" | jq .leg.data_offset)
zero_sectors a $(( offset / 512 )) 8
zero_sectors a $(( offset / 512 + 1208 )) 8

dmioctl start m
wait_for has_told leg-changed 'is damaged'
exits 1 'have not been compared' -m m remove 1
exits 1 'only the checksums' -m m integrity off
# What the disks happen to have in the room of a growth is no damage.
enlarge +8M a b
dmioctl -m m grow
dmioctl -m m rate 0
dmioctl -m m wait --timeout "$patience"
dmioctl -m m scrub start --wait

# Damage that a scrub has listed is repaired before the checksums go.
zero_sectors a $(( offset / 512 + 1024 )) 8
! dmioctl -m m scrub start --wait || die "the scrub has found nothing"
dmioctl -m m fail 1
exits 1 'is not in sync' -m m integrity off
dmioctl -m m add 1
dmioctl -m m wait --timeout "$patience"
dmioctl -m m integrity off
dmioctl -m m remove 1
serves m data
dmioctl stop m
