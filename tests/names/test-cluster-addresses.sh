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
exits 1 "has a replica of that name" -m vol spare add "$(at x)"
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

dmioctl start vol
exits 0 'import ADDRESS' destroy vol
stop_named n s w
