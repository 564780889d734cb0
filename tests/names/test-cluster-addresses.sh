#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A machine is one member, whichever and however many addresses lead to it; and slips of the user
# cost no redundancy.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

swap ()
{
  mv "$1" was
  mv "$2" "$1"
  mv was "$2"
}

for m in n s w; do
  boot $m
done
ln -s n.sock x.sock
on one
exits 1 'second address of' create vol --size 8M "$(at n)" "$(at s)" "$(at x)"
dmioctl create vol --size 8M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 65536 1" flush

exits 1 'under another address' -m vol add "$(at x)"
dmioctl -m vol fail 0
exits 1 'under another address' -m vol add "$(at x)"
exits 1 'is needed for quorum=2' -m vol remove "$(at s)"
exits 1 "dmioctl replace" -m vol move 0 "$(at x)"
exits 1 "dmioctl replace" -m vol spare add "$(at x)"
dmioctl -m vol add 0
wait_for has vol 3 3
dmioctl stop vol

log="nbds+unix:///vol/log?socket=$tmp/n.sock"
exits 0 'in sync' log "$log"
on two
exits 1 'is a copy of the log' create other --from "$log" legs/a.img legs/b.img
exits 1 'under another address' create vol --size 8M --overwrite "$(at n)" "$(at s)" "$(at x)"
holds n/vol/leg.img 0 65536 1

# At a start, the address of one machine leads to another.
on one
for pair in "w s" "n s"; do
  read -r m other <<< "$pair"
  mv "$m.sock" away.sock
  ln -s "$other.sock" "$m.sock"
  dmioctl start vol
  ask vol "read 0 65536 1" "write 65536 4096 2" flush
  [ "$(status vol '.legs | map(select(.state == "missing")) | length')" -eq 1 ]
  mv away.sock "$m.sock"
  wait_for has vol 3 3
  same {n,s,w}/vol/leg.img
  dmioctl stop vol
done

# Two machines swap their addresses while the volume is served.
dmioctl start vol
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
exits 0 'import ADDRESS' destroy vol
stop_named n s w
