#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A machine has taken the address of another, which comes back much later, or never.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# fill: all data is new.
byte=0
fill ()
{
  ask vol "write 0 1048576 $((++byte))" flush
}

# are_whole MACHINE...
are_whole ()
{
  local m
  wait_for has vol 3 3
  for m; do
    holds "$m/vol/leg.img" 0 1048576 $byte
  done
}

# move FROM TO: the machine that was at TO stays down, and would come back at FROM.
move ()
{
  kill_named "$1" "$2"
  swap "$1" "$2"
  boot "$2"
}

complains ()
{
  status vol .health | grep -q "$1"
}

for m in n s w e; do
  boot $m
done
on one
dmioctl create vol --size 1M "$(at n)" "$(at s)" "$(at w)"
fill

# The one that has moved is the only source at the next start, and the other is taken back.
move n w
fill
dmioctl stop vol
kill_named s
boot n
dmioctl start vol
fill
boot s
are_whole n s w

# The other is replaced: after a move while the volume is served, and while it is not.
move w n
fill
dmioctl -m vol replace "$(at w)" "$(at e)"
are_whole n s e
dmioctl stop vol
move e n
dmioctl start vol
fill
boot f
dmioctl -m vol replace "$(at e)" "$(at f)"
are_whole n s f

# What was replaced is not overwritten at the address of a member.
cp w/vol/leg.img replaced.img
kill_named n
swap n w
boot n
wait_for complains 'something else is in its place'
same n/vol/leg.img replaced.img
kill_named n
swap n w
boot n
are_whole n s f

# If no leg in sync has its address, the remedy is named.  A server that sees the machines go one by
# one can follow them by itself.
dmioctl stop vol
dmioctl start vol
signal_server STOP vol
kill_named n s f
swap n s
swap s f
for m in n s f; do
  boot $m
done
signal_server CONT vol
wait_for complains 'stop and start'
dmioctl stop vol
dmioctl start vol
are_whole n s f
dmioctl stop vol
stop_named n s f

# The leg at the new address takes the replica there, while the server's search for the machines
# waits for the old address.  If the server then followed the machine as well, the two legs would
# have each other's addresses, and 'replace' would pick the wrong one.  Witnesses keep the majority.
on two
for m in a b c x y; do
  boot $m
done
dmioctl create vol --size 1M "$(at a)" "$(at b)" "$(at c)" "$(at x),witness" "$(at y),witness"
fill
signal_server STOP vol
kill_named a c
swap a c
rm a.sock
launch_named hung -U "$tmp/a.sock" null
await_named hung
kill -STOP "${named_pid[hung]}"
boot c --filter=delay delay-open=800ms
signal_server CONT vol
fill
! grep -E '/a.sock\) is (being recovered|in sync)' two/var/lib/dmio/vol.messages ||
  die "a leg is in use under the address of the machine that is down"
kill_named hung
dmioctl stop vol
stop_named b c x y
