#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Machines that come back at each other's addresses, or blank, while the volume is served; and
# machines that get the address of a dead one.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

is_in_state ()
{
  [ "$(status vol ".legs[$1].state")" = "$2" ]
}

for m in n s w; do
  boot $m
done
on one
dmioctl create vol --size 8M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 65536 1" flush

kill_named n
exits 1 'cannot be reached' -m vol grow
kill_named w
swap n w
boot n
boot w
ask vol "write 0 4096 3" flush "read 4096 4096 1"
wait_for has vol 3 3
same {n,s,w}/vol/leg.img

# The same after all data has been rewritten without them.  When the second returns, the first has
# taken its place in the log.
kill_named n
ask vol "write 0 131072 4" flush
kill_named w
swap n w
boot w
wait_for holds w/vol/leg.img 0 131072 4
ask vol "write 0 131072 5" flush
boot n
wait_for has vol 3 3
same {n,s,w}/vol/leg.img
holds n/vol/leg.img 0 131072 5

# keep_w BYTE: n misses all data.  Then w is kept for the quorum (Q2), while all chunks are dirty.
keep_w ()
{
  kill_named n
  ask vol "write 0 8388608 $1" flush "write 0 8388608 $1"
  kill_named w
}

# are_all BYTE: once the machines are back.
are_all ()
{
  wait_for has vol 3 3
  ask vol "read 0 8388608 $1"
  same {n,s,w}/vol/leg.img
}

# Nothing else passes for the kept leg if the last leg in sync is lost: before that comes back,
dmioctl -m vol integrity off
keep_w 6
wait_for is_in_state 2 failed
kill_named s
swap n w
boot n
boot w
sleep 10 # after five, the mirror would go on with a kept leg
boot s
are_all 6

# or while it is recovered, here from a blank disk.  The old volume has a loss to report (Q3).
dmioctl destroy vol
dmioctl create vol --size 8M --overwrite "$(at n)" "$(at s)" "$(at w)"
dmioctl -m vol integrity off
keep_w 7
rm w/vol/leg.img*
boot w --filter=rate rate=8M
wait_for is_in_state 2 recovering
kill_named s
boot n
sleep 10
boot s
are_all 7

dmioctl stop vol
stop_named n s w

# begin HOST [OPTION OF s] [OPTION OF w]: a new volume, whose last write s has missed.  The disk of
# s is kept as 'dead'.
begin ()
{
  rm -rf n s w e dead
  for m in n s w; do
    boot $m
  done
  on "$1"
  dmioctl create vol --size 8M "$(at n)" "$(at s)${2-}" "$(at w)${3-}"
  ask vol "write 0 131072 8" flush
  kill_named s
  mv s dead
  ask vol "write 0 65536 9" flush
}

# move FROM TO
move ()
{
  stop_named "$1"
  mv "$1" "$2"
  boot "$2"
}

# ends_on LEGS MACHINE MACHINE MACHINE: the volume becomes whole there.  The legs come first.
ends_on ()
{
  for m in "${@:2}"; do
    wait_for is_on vol "$1" "$m"
  done
  ask vol "read 0 65536 9" "read 65536 65536 8"
  dmioctl stop vol
  for m in "${@:3:$1-1}"; do
    same "$2/vol/leg.img" "$m/vol/leg.img"
  done
  stop_named "${@:2}"
}

serves_without_one ()
{
  ask vol "read 0 65536 9" "read 65536 65536 8" "write 131072 4096 10" flush
  [ "$(status vol '.legs | map(select(.state == "in sync")) | length')" -eq 2 ]
  [ "$(status vol .log.copies)" -eq 2 ]
}

offer_e ()
{
  boot e
  dmioctl machine add "$(at e)"
  dmioctl -m vol set rebuild-after=1s
}

# Another host imports and serves the volume, and rebuilds the dead member (Q8).
begin two
dmioctl stop vol
move w s
on three
dmioctl import "$(at n)" vol
dmioctl start vol
serves_without_one
offer_e
ends_on 3 n s e

# The configuration names only one leg, and the dead machine returns at a new address.
begin four
dmioctl stop vol
move w s
sed -i '/^region=.*\/[nw].sock/d' "$DMIO_ROOT/etc/dmio/vol.conf"
dmioctl start vol
serves_without_one
mv dead e
boot e
dmioctl machine add "$(at e)"
ends_on 3 n s e

# Both others move on by one address, and 'heal' rebuilds a leg or a witness of the stopped volume.
for option in '' ,witness; do
  begin "five${option#,}" "$option"
  dmioctl -m vol set rebuild-after=1s
  dmioctl stop vol
  move w s
  move n w
  boot e
  dmioctl machine add "$(at e)"
  wait_for dmioctl heal vol
  dmioctl start vol
  ends_on $(( ${#option} > 0 ? 2 : 3 )) s w e
done

# The server goes on running.
begin six
move w s
wait_for eval 'status vol ".legs[] | .state + .spec" | grep "in sync.*/s.sock"'
serves_without_one
offer_e
ends_on 3 n s e

# The server has lost its majority, and is restarted with new addresses.
begin seven
move n x
move w s
dmioctl machine add "$(at x)"
dmioctl restart vol
serves_without_one
offer_e
ends_on 3 x s e

# The new machine of a rebuild loses its disk.  It gets its vote all the same.
begin ten
dmioctl -m vol pause
offer_e
wait_for test -e e/vol/log.img
wait_for eval 'status vol .legs[].spec | grep e.sock'
dmioctl -m vol set rebuild-after=off
kill_named e
rm -r e
boot e
dmioctl -m vol resume
ends_on 3 n w e

# A leg and the witness trade addresses.  The server follows them, and so does the start after that.
begin nine '' ,witness
mv dead s
boot s
wait_for is_in_state 1 'in sync'
dmioctl stop vol
stop_named n w
swap n w
boot n
boot w
for _ in 1 2; do
  dmioctl start vol
  ends_on 2 w s n
  for m in n s w; do
    boot $m
  done
done
stop_named n s w

# A witness at the address of a dead leg gets a new leg, and another machine becomes the witness.
begin eight '' ,witness
dmioctl stop vol
move w s
dmioctl import "$(at n)" vol
dmioctl start vol
offer_e
ends_on 2 n s e
