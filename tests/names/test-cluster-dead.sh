#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q12: 'start --takeover-if-dead' takes a volume only from a server that is dead, and 'start --all'
# starts and reports each.  The simulator has the cases that depend on time.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# all STATUS OUTCOMES OPTION...
all ()
{
  local status=0
  dmioctl start --all --json "${@:3}" > all.json || status=$?
  cat all.json
  [ "$status" -eq "$1" ]
  [ "$(jq -r 'map(.name + " " + .outcome) | join(", ")' all.json)" = "$2" ]
}

for m in n s w; do
  boot $m
done
on one
for name in a b; do
  dmioctl create $name --size 1M "$(at n)" "$(at s)" "$(at w)"
  dmioctl -m $name set dead-after=1h
done
exits 1 'at least 3s' -m a set dead-after=1
on two
dmioctl import "$(at n)"
dmioctl create own --size 1M legs/own.img
dmioctl stop own
exits 1 either start a --takeover --takeover-if-dead
exits 1 'no mirror' start a --all

# A refusal raises no term.
terms=$(cat ./?/a/*.dmterm)
exits 2 dead-after start a --takeover-if-dead
all 1 'a failed, b failed, own started'
on one
dmioctl stop b
on two
all 2 'a left, b started, own running' --takeover-if-dead
[ "$(cat ./?/a/*.dmterm)" = "$terms" ]
[ "$(jq -r '.[1].uri' all.json)" = "$(dmioctl uri b)" ]

# Nobody was cut off by a stop, so the next host may roll back at once.
dmioctl -m b snapshot create early
dmioctl stop b
on one
dmioctl start b --takeover-if-dead
dmioctl -m b snapshot rollback early --yes
dmioctl stop b
on two
dmioctl start b --takeover-if-dead

# A restart is no stop.  This one gets no further than the end of the old server.
on one
cp "$DMIO_ROOT/etc/dmio/a.conf" a.conf
echo quorum=9 >> "$DMIO_ROOT/etc/dmio/a.conf"
exits 1 'has not started' restart a
cp a.conf "$DMIO_ROOT/etc/dmio/a.conf"
on two
exits 2 dead-after start a --takeover-if-dead
on one
dmioctl start a --takeover-if-dead

# One machine is lost with the host.
on one
dmioctl -m a set dead-after=3
signal_server KILL a
kill_named n
on two
wait_for dmioctl start a --takeover-if-dead
on one
exits 0 '^b  started  nbd' start --all --takeover
stop_named s w
