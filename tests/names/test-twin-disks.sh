#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A clone of a labelled disk becomes another leg.  Neither twin is then taken for the other (L1).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
is_root || skip "loop devices need root"
requires losetup mount
set -x

a='' b='' c=''
make_regions 80M a.disk b.disk c.disk
new_disk a a.disk
new_disk b b.disk
new_disk c c.disk
random_file image 1048576
dmioctl create m --from image "$a" "$b" "$c"
dmioctl stop m
dd "if=$b" "of=$c" bs=1M conv=fsync
dmioctl start m
dmioctl add --full "$c"
dmioctl wait --timeout 120

dmioctl fail 1
dmioctl stop m
blkdiscard -f "$c"
dmioctl start m
sleep 3 # for the search for the missing leg
[ "$(status m '.legs | map(.state) | join(", ")')" = 'in sync, failed, missing' ]
dmioctl add 1
dmioctl stop m
