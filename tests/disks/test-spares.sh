#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A spare is checked when it is added, after 'grow' and at a start, and one that cannot be used is a warning (H4).  It
# acts by itself, so it overwrites nothing else, and replaces no leg that has writes of its own (L8).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
requires mkfs.ext4 e2fsprogs
set -x

new_disks a b
create_on a b
dmioctl set spare-after=1s

sector_size[large-sectors]=4096
new_disks used large-sectors spare
disk_size=64M new_disks small
mkfs.ext4 -q "${dev[used]}"
seal used small
exits 1 'file system \(ext4.*--overwrite' spare add "${dev[used]}"
exits 1 'sectors of 4096 bytes' spare add "${dev[large-sectors]}"
exits 1 'larger' spare add "${dev[small]}"
are_untouched used small
holds large-sectors.disk 0 $(( 96 << 20 )) 0
shows '.spares | length' 0

# It is gone at a start, and a stranger has its name.  That holds no 'wait'.
dmioctl spare add "${dev[spare]}"
has_table spare gpt
dmioctl stop
name=${dev[spare]}
unplug spare used
plug used "$name"
dmioctl start
wait_for has_causes spare-unusable
dmioctl wait --timeout "$patience"
exits 1 'spare cannot be used' status --check
dmioctl -m m metrics | grep '^dmio_problem{cause="spare-unusable",severity="warning"'
wait_for has_warned spare-unusable

# It is found under its new name, and used.
plug spare
pull b
wait_for has_told spare-used
is_whole
shows '[.in_sync, (.legs | length), (.spares | length)] | @csv' 2,2,0
wait_for has_told spare-usable
disks_hold data a spare
are_untouched used

# The volume outgrows a spare.
new_disks second
dmioctl spare add "${dev[second]}"
enlarge 112M a spare
exits 0 'spare cannot be used.*less than the volume' grow
wait_for has_causes spare-unusable
dmioctl spare remove "${dev[second]}"
is_whole

# Each half of a mirror was written without the other.
[ -z "$DMIO_SHORT" ] || exit 0
start_over
new_disks a b spare
create_on a b
dmioctl set spare-after=5s
dmioctl spare add "${dev[spare]}"
dmioctl stop
unplug a spare
DMIO_ROOT=$tmp/elsewhere dmioctl import "${dev[b]}"
DMIO_ROOT=$tmp/elsewhere write_new other-data
DMIO_ROOT=$tmp/elsewhere dmioctl stop
unplug b
plug a
dmioctl start
write_new data
dmioctl stop
plug b
plug spare
seal b
dmioctl start
sleep 9
serves m data
shows '[.in_sync, (.legs | length), (.spares | length), .legs[1].stuck, .health.level] | @csv' '1,2,1,true,"critical"'
are_untouched b
dmioctl add --overwrite "${dev[b]}"
is_whole
shows '.spares | length' 1
disks_hold data a b
dmioctl stop
