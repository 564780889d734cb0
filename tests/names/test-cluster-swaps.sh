#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Machines that come back at each other's addresses, or blank, while the volume is served.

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
