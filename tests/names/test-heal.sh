#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'heal' gives a stopped volume its copy back, from a host that has never imported it.  A machine
# that is a spare takes the leg and the vote of a dead one.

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
ask vol "write 0 65536 1" flush
exits 1 'is a leg already' spare add "$(at n)"
dmioctl spare add "$(at e)"
[ ! -e e/vol ]
echo quorum=2 >> "$DMIO_ROOT/etc/dmio/vol.conf"
dmioctl restart vol
dmioctl stop vol

on two
dmioctl machine add "$(at n)"
exits 0 'all volumes are whole' heal
exits 1 "has a volume 'other'" heal other
on three
dmioctl machine add "$(at s)"
kill_named s
exits 1 'may have been missed' heal
exits 1 'may have been missed' machine drain "$(at s)" --to "$(at e)"
on two
exits 1 'bring that machine back' heal
rm -r s
boot s
[ "$(dmioctl heal --json | jq -r '.[] | "\(.name) \(.error)"')" = "vol null" ]
cmp n/vol/leg.img s/vol/leg.img
grep -qa run-quorum s/vol/log.img     # the quorum of host one is still on record
exits 0 'all volumes are whole' heal

# One machine is stale and another is dead.  The first gets its copy, and the second is not awaited.
on one
dmioctl start vol --takeover-if-dead
kill_named s
ask vol "write 65536 65536 2" flush
dmioctl stop vol
kill_named w
boot s
on two
exits 1 'bring that machine back' heal
cmp n/vol/leg.img s/vol/leg.img
boot w
dmioctl heal

# Maintenance leaves a dead server dead.  It waits for one that may be alive, and then uses it (Q12).
on one
dmioctl start vol --takeover-if-dead
dmioctl set dead-after=1h
signal_server KILL vol
on two
kill_named w
rm -r w
boot w
dmioctl heal > heal.log 2>&1 &
heal=$!
wait_for grep 'waiting until its last server returns' heal.log
dmioctl import "$(at n)"
# A start that is refused has a control socket for a moment.  This one has it until heal asks there.
mkdir -p "$DMIO_ROOT/run/dmio/vol"
bounded python3 - "$DMIO_ROOT/run/dmio/vol/control" <<'END'
import os, socket, sys
listener = socket.create_server(sys.argv[1], family=socket.AF_UNIX)
while not (connection := listener.accept()[0]).recv(1):
    pass
os.unlink(sys.argv[1])
END
exits 2 dead-after start vol --takeover-if-dead
on one
dmioctl start vol
wait $heal
has vol 3 3
dmioctl stop vol

echo spare-after=1s >> "$DMIO_ROOT/etc/dmio/vol.conf"
kill_named n
dmioctl start vol
wait_for has vol 3 3
dmioctl log list | grep e.sock
ask vol "read 0 65536 1"
dmioctl stop vol
cmp s/vol/leg.img e/vol/leg.img
stop_named s w e
