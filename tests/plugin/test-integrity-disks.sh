#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Checksums behind copies of the log on block devices: each disk has a log, checksums and a leg, and
# there is no file.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/scrub.sh
. "$srcdir/lib/scrub.sh"
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"
requires_python_nbd
requires nbdcopy libnbd-bin
is_root || skip "only root can make loop devices"
set -x

make_regions 96M one.img two.img
attach one.img
one=$loop
attach two.img
two=$loop

# lay_out LOG LEG: sets parts; each disk has a log of LOG sectors and then a leg of LEG.
lay_out ()
{
  leg_at=$(( ($1 + 2047) / 2048 * 2048 ))
  parts=(read=first "$one,sector=$leg_at,count=$2" "$two,sector=$leg_at,count=$2" "log=$one,count=$1" "log=$two,count=$1")
}

# rot BLOCK: of the leg that is read.
rot ()
{
  head -c 4096 /dev/urandom |
    dd of=one.img bs=4096 seek=$(( leg_at / 8 + $1 )) conv=notrunc iflag=fullblock status=none
  blockdev --flushbufs "$one"
}

# The message has the size that is needed, to the sector.
lay_out 16384 16384
refused_mirror "integrity=on: log copy '$one,count=16384' has no room for checksums.* has 16384 sectors" \
               "${parts[@]}" init=clean integrity=on
holds "$one" 0 8388608 0
needed=$(needed_sectors refused.log)
lay_out $(( needed - 8 )) 16384
refused_mirror "needs $needed;" "${parts[@]}" init=clean integrity=on

lay_out "$needed" 16384
random_file random $(( 8 << 20 ))
start_mirror "${parts[@]}" init=clean integrity=on
bounded nbdcopy --flush random "$uri"
is_healthy_with 2
stop_server
for disk in "$one" "$two"; do
  has_sums_behind "$disk"
  holds "$disk" $(( needed * 512 )) $(( (leg_at - needed) * 512 )) 0
  cmp -n 8388608 -i $(( leg_at * 512 )):0 "$disk" random
done

# They are the same at the next start: taken anew from the legs, they would prove nothing.
rot 1001
start_mirror "${parts[@]}"
bounded nbdcopy "$uri" - | cmp - random
[ "$(status '.legs[0].wrong')" -eq 4096 ]
not_logged 'taken anew'
stop_server

# The volume does not outgrow its checksums.
lay_out "$needed" 32768
start_mirror "${parts[@]}" grow=yes
logged 'the volume stays smaller than its regions: .* no room for checksums.*integrity off'
[ "$(status .size)" -eq 9437184 ]
wait_for is_healthy_with 2

# They follow the log to a disk of its own, and the volume grows when that has been made larger.
make_regions $(( needed * 512 )) three.img
attach three.img
dmioctl log move 0 "$loop"
has_sums_behind "$one" && die "they are left behind"
dmioctl log remove 1
is_healthy_with 1
fails 'cannot grow: .* no room for checksums' grow
truncate -s $(( $(needed_sectors error.text) * 512 )) three.img
losetup -c "$loop"
dmioctl grow
is_healthy_with 1
stop_server
truncate -s 16M random
rot 1002
rot 3001
start_mirror "${parts[@]:0:3}" "log=$loop"
bounded nbdcopy --no-extents "$uri" - | cmp - random
[ "$(status '.legs[0].wrong')" -eq 8192 ]

dmioctl integrity off
has_sums_behind "$loop" && die "they are still there"
stop_server

# A log in the gap before a partition has not been given the rest of the disk.
make_regions 1M a.img b.img
make_regions 96M four.img
printf '\x00\x00\x00\x00\x83\x00\x00\x00\x00\x10\x00\x00\x00\xf0\x02\x00' |
  dd of=four.img bs=1 seek=446 conv=notrunc status=none
printf '\x55\xaa' | dd of=four.img bs=1 seek=510 conv=notrunc status=none
attach four.img
start_mirror a.img b.img "log=$loop,sector=8" log=file.dmlog init=clean integrity=on
logged 'no room for checksums.*something else may begin'
is_healthy_with 1
stop_server
holds "$loop" $(( 2 << 20 )) $(( 94 << 20 )) 0
