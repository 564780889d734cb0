#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A running server follows a machine to a new address, and copies only what that has missed (Q16).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# uses LEGS MACHINE
uses ()
{
  has vol "$1" 3 && status vol '.log.places[].place' | grep "/$2.sock"
}

# move FROM TO BYTE: the byte is written meanwhile.
move ()
{
  stop_named "$1"
  ask vol "write 0 4096 $3" flush
  mv "$1" "$2"
  boot "$2"
  dmioctl machine add "$(at "$2")"
  wait_for uses 2 "$2"
}

for m in n s w; do
  boot $m
done
on one
random_file data 32M
dmioctl create vol --from data "$(at n)" "$(at s)" "$(at w),witness"
dmioctl snapshot create vol@first
term=$(status vol .term)

move n x 1
move w y 2
move s z 3
move x n 4

# The last leg in sync moves, and then trades its address with the other.
stop_named z
ask vol "write 4096 4096 5" flush
stop_named n
mv n x
boot x
boot z
dmioctl machine add "$(at x)"
wait_for uses 2 x
move x n 4
stop_named z
ask vol "write 4096 4096 6" flush
stop_named n
swap n z
boot n
boot z
dmioctl machine add "$(at n)" "$(at z)"
wait_for uses 2 n
ask vol "read 4096 4096 6"
# No commit has recorded a leg without an address, so the server could have died at any time.
[ "$(grep -ac 'not found)' y/vol/log.img)" -eq 0 ]
[ "$(status vol .term)" = "$term" ]
[ "$(status vol .compared)" -lt $(( 32 << 20 )) ]
dmioctl -m vol events --since 0 --timeout 0 | jq -es 'any(.event == "machine-moved")'
dmioctl -m vol wait
[ "$(status vol '.snapshots.list[0].copies')" -eq 2 ]

dmioctl restart vol
wait_for uses 2 n
ask vol "read 0 4096 4"

# A leg that the user has failed moves too, and stays failed.
dmioctl -m vol fail "$(at z)"
stop_named z
mv z s
boot s
dmioctl machine add "$(at s)"
wait_for eval 'status vol ".log.places[] | select(.in_use).place" | grep /s.sock'
[ "$(status vol '.legs | any(.by_user)')" = true ]
dmioctl -m vol add "$(at s)"
wait_for uses 2 s

# A machine that is no member has got the address of the last leg in sync, and is up first.
stop_named s
ask vol "write 4096 4096 7" flush
stop_named n
mv n e
boot s
boot n
wait_for grep -aq /y.sock n/vol/log.img
wait_for eval 'status vol .log.copies | grep -x 3'
boot e
dmioctl machine add "$(at n)" "$(at e)"
wait_for uses 2 e
ask vol "read 4096 4096 7"
dmioctl stop vol
same e/vol/leg.img s/vol/leg.img
exits 0 "'vol' stays on .*/n.sock" machine prune --yes # its empty leg has no label

# A machine moves while the volume is stopped, and is down at its next start.
stop_named s
mv s t
boot t
dmioctl machine add "$(at t)"
stop_named t
dmioctl start vol
ask vol "write 4096 4096 8" flush
boot t
wait_for uses 2 t
dmioctl stop vol
stop_named n y t e
