#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A path in the log means another file on each host.  'heal' and 'machine drain' touch none, and do
# their work on the machines.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

for m in n s w e; do
  boot $m
done
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 4194304 1" flush
mkdir srv
dmioctl add --create "$tmp/srv/leg.img"
truncate -s 4M srv/spare.img
dmioctl spare add "$tmp/srv/spare.img"
dmioctl set spare-after=1s
wait_for has vol 4 3
dmioctl stop vol

mv srv srv-of-one
mkdir srv
truncate -s 4M srv/{leg,spare}.img
echo mine | dd of=srv/leg.img bs=4096 seek=273 conv=notrunc
cksum srv/* > before

on two
dmioctl machine add "$(at n)" "$(at e)"
exits 1 'srv/leg.img is not on a machine' heal
kill_named s
rm -r s
boot s
exits 1 'srv/leg.img is not on a machine' heal
cmp n/vol/leg.img s/vol/leg.img
dmioctl machine drain "$(at w)"
cmp n/vol/leg.img e/vol/leg.img
cksum srv/* | diff before -

rm -r srv
mv srv-of-one srv
on one
dmioctl start vol
wait_for has vol 4 3
ask vol "read 0 4194304 1"
dmioctl stop vol
stop_named n s w e
