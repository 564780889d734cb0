#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# UUID=, LABEL=, PARTUUID= and PARTLABEL= name the one device that has the tag.  Once the mirror has
# copied a tag to a second leg it is refused.  A tag that no device has is a missing disk.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
is_root || skip "loop devices need root"
requires nbdcopy libnbd-bin
requires mkswap util-linux
requires partx util-linux
requires sfdisk fdisk
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"

uuid=$(< /proc/sys/kernel/random/uuid)
part_uuid=$(< /proc/sys/kernel/random/uuid)
label="a/b ${uuid:0:8}"

make_regions 1M swap.img file.img
mkswap -U "$uuid" -L "$label" swap.img
attach swap.img
first=$loop

for tag in "UUID=$uuid" "uuid=${uuid^^}" "region=LABEL=$label" "LABEL=\"$label\""; do
  start_dmio "$tag,direct=no"
  bounded nbdcopy "$uri" - | cmp swap.img -
  stop_server
done
refused_mirror "'LABEL=${label^^}': no block device has this tag" "LABEL=${label^^}" log=none
refused_mirror "'UUID=': .*empty" UUID= log=none
refused_mirror "log copy 'PARTUUID=$part_uuid': no block device" file.img init=clean \
  "log=PARTUUID=$part_uuid"

make_regions 4M disk.img
sfdisk -q disk.img <<END
label: gpt
start=2048, size=2048, uuid=$part_uuid, name="p-${uuid:0:8}"
END
attach disk.img --partscan
partx --update "$loop"
[ -b "${loop}p1" ] || skip "partitions of loop devices get no nodes here"

start_mirror "UUID=$uuid" init=sync log=mirror.dmlog
dmioctl add "PARTLABEL=p-${uuid:0:8},name=second"
wait_in_sync 120
dmioctl fail "PARTUUID=${part_uuid^^}"
has_state 1 failed
stop_server
cmp -n 4096 swap.img "${loop}p1"

refused_mirror "'UUID=$uuid': more than one device.*$first\b.*legs of a mirror.*PARTUUID=" \
  "UUID=$uuid" log=mirror.dmlog

partx --delete "$loop"
start_mirror "$first" "PARTUUID=$part_uuid,name=second" log=mirror.dmlog
has_state 0 'in sync'
has_state 1 failed missing
stop_server
