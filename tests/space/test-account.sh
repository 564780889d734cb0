#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Machines count snapshots, restore points and replicas that are being filled (Q17).

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

mib='/ 1048576 | floor'

small e 24
for machine in n s w e vault; do
  boot $machine
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)" "$(at vault)"
dmioctl create a --size 16M "$(at n)" "$(at s)" "$(at w)"
for i in 1 2 3; do
  ask a "write 0 $(( 7 << 20 )) $i" flush
  dmioctl snapshot create a@s$i
  dmioctl backup --keep 9 "$(at vault)"
done
ask a "write 0 $(( 7 << 20 )) 4" flush
machine_has n "(.points $mib), (.used $mib) >= 28" '21 true'
machine_has vault "(.points $mib) >= 14, (.used $mib) >= 21" 'true true'

# The leg would fit, but not with its snapshots.  Who insists gets none of them.
exits 1 'too little free space for the snapshots' machine drain "$(at w)" --to "$(at e)"
[ ! -e e/a ]
exits 0 'too little room' -m a replace "$(at w)" "$(at e)"
lacks_room ()
{
  status a '.health.problems[].text' | grep 'cannot be copied.*No space'
}
wait_for lacks_room
machine_has e .points 0
for i in 1 2; do
  dmioctl snapshot delete a@s$i
done
wait_for has a 3 3
machine_has e ".points $mib" 7
dmioctl destroy --data --yes a

# Each of two volumes would fit.  A replica that is still empty has its room, also after its leg
# server has forgotten that.  That includes over 1 MiB for its log.
for name in b c; do
  dmioctl create $name --size 16M "$(at n)" "$(at s)" "$(at vault)"
  ask $name "write 0 $(( 14 << 20 )) 1" flush
done
dmioctl -m b pause
dmioctl -m b replace "$(at n)" "$(at e)"
machine_has e ".reserved $mib" 15
kill_named e
boot e
wait_for machine_has e ".reserved $mib" 15
exits 1 'too little free space' create thick --size 14M --thick --copies 4
exits 1 'reserve for legs' -m c backup "$(at e)"
dmioctl -m b replace --cancel "$(at n)"
wait_for machine_has e .reserved 0
dmioctl destroy --data --yes b

# Two drains at once: one gets the room.
boot x
dmioctl create d --size 16M "$(at n)" "$(at s)" "$(at x)"
ask d "write 0 $(( 14 << 20 )) 1" flush
drains=()
for machine in vault x; do
  dmioctl machine drain "$(at $machine)" --to "$(at e)" > $machine.said 2>&1 &
  drains+=($!)
done
moved=0
for pid in "${drains[@]}"; do
  ! wait "$pid" || moved=$(( moved + 1 ))
done
[ $moved -eq 1 ]
grep 'too little free space' {vault,x}.said
has c 3 3
has d 3 3
dmioctl stop c
dmioctl stop d
stop_named n s w e vault x
