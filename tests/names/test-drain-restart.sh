#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Another host drains machines until none is left that the serving host's configuration names.  That
# host still starts its volume; and without its file of voters, it is told how.  A standby finds the
# volume by its list of machines.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

for m in n s w e x; do
  boot $m
done
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 65536 1" flush
voters=$DMIO_ROOT/var/lib/dmio/vol.voters
[ ! -e "$voters" ]

on standby
dmioctl import "$(at n)"
dmioctl machine add "$(at e)" "$(at x)"

on two
dmioctl machine add "$(at w)"
dmioctl machine drain "$(at n)" --to "$(at e)"
dmioctl machine drain "$(at s)" --to "$(at x)"
on one
wait_for has vol 3 3
wait_for grep x.sock "$voters"
for m in n s w; do
  kill_named $m
done
dmioctl restart vol
ask vol "read 0 65536 1"
dmioctl stop vol

on standby
dmioctl start --all --takeover-if-dead
ask vol "read 0 65536 1"
dmioctl stop vol

on one
mv "$voters" voters
exits 1 "'dmioctl machine add ADDRESS'" start vol
dmioctl machine add "$(at e)"
dmioctl start vol
ask vol "read 0 65536 1"
dmioctl stop vol

# A drain with --to ends a replace that has begun to another machine.
boot y
boot z
rm -r w
boot w
dmioctl start vol
wait_for has vol 3 3
dmioctl -m vol pause
dmioctl -m vol replace "$(at e)" "$(at y)"
! dmioctl machine drain "$(at e)" --to "$(at x)" || die "a machine has got a second leg"
status vol '.legs[].spec' | grep -F y.sock # so the replace goes on
dmioctl machine drain "$(at e)" --to "$(at z)" &
drain=$!
wait_for test -e z/vol/leg.img
dmioctl -m vol resume
wait $drain
is_on vol 3 z
dmioctl stop vol

mv voters "$voters"
dmioctl destroy vol
[ ! -e "$voters" ]
stop_named e x y z w
