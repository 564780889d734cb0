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

# lose_block: while leg 1 is out and misses writes, a read finds a block of leg 0 rotten.
lose_block ()
{
  start_over
  new_disks a b c
  create_on a b
  dmioctl restart m
  dmioctl -m m fail 1
  bounded qemu-io -f raw -c 'write -P 1 2M 12M' -c flush "$(dmioctl uri m)"
  zero_sectors a $(( offset / 512 + 1024 )) 8
  ! bounded nbdcopy --synchronous "$(dmioctl uri m)" null: || die "the block can be read"
}

has_data ()
{
  rm -f copy
  bounded nbdcopy --synchronous "$(dmioctl uri m)" copy
  cmp -n "$(stat -c %s data)" data copy
}

# So is a block that was lost until the other leg returned.
lose_block
dmioctl -m m add 1
dmioctl -m m wait --timeout "$patience"
dmioctl -m m integrity off
has_data
dmioctl stop m

# The other leg returns while it is being replaced, and is resynced later than its successor.
lose_block
dmioctl -m m rate 3M
dmioctl -m m replace 1 "${dev[c]}"
sleep 2
dmioctl -m m add 1
dmioctl -m m wait --timeout "$patience"
wait_for eval "status m '.legs | length' | grep -x 2"
has_data
dmioctl stop m
