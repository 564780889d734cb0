#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q16: a host whose files are out of date, or that sees only a part, goes by the machines.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# make_volume NAME MACHINE MACHINE MACHINE
make_volume ()
{
  dmioctl create "$1" --size 4M "$(at "$2")" "$(at "$3")" "$(at "$4")"
  ask "$1" "write 0 4096 1" flush
}

for m in a b c d e f; do
  boot $m
done
on one
make_volume vol a b c
for host in two three; do
  on $host
  dmioctl import "$(at a)"
done

# The volume is destroyed, and made anew.
on one
dmioctl destroy --data --yes vol
on two
exits 0 'set aside' start --all --takeover-if-dead --import
on one
make_volume vol a b c
dmioctl stop vol
on three
exits 0 "another volume 'vol' stays" destroy --data --yes vol
on two
exits 0 'vol +started' start --all --takeover-if-dead --import

# It leaves all machines that the first host knows, and gets a neighbour.
for move in a:d b:e c:f; do
  dmioctl machine drain "$(at "${move%:*}")" --to "$(at "${move#*:}")"
done
dmioctl stop vol
dmioctl machine prune --yes
make_volume db d e f
dmioctl stop db
on one
exits 0 'db +started' start --all --takeover-if-dead --import

# That host pauses, so its connections stay.  No command ends its servers.
for name in vol db; do
  dmioctl -m $name wait
  dmioctl -m $name set dead-after=5s
  signal_server STOP $name
done
is_dead ()
{
  [[ $(dmioctl list --timeout 60) != *elsewhere* ]]
}
on three
dmioctl machine add "$(at a)" "$(at d)"
wait_for is_dead
exits 1 'takeover' destroy --data --yes db
exits 1 'takeover' snapshot list vol
on one
for name in vol db; do
  signal_server CONT $name
  ask $name "read 0 4096 1" "write 0 4096 2" flush
  dmioctl stop $name
done
dmioctl destroy --data --yes db

# A machine that is announced as away is still up.
on three
dmioctl machine away "$(at a)"
exits 0 'a.sock is announced as away' machine check "$(at b)"

# Nothing shows what a silent machine has.
dmioctl machine add "$(at c)"
kill_named c
exits 0 'drained of the volumes that were found' machine drain "$(at c)"
exits 2 'any volumes of .*c.sock' start --all --takeover-if-dead --import
dmioctl stop vol

# A mirror of files has a leg on a machine.
on four
mkdir b/files
truncate -s 4M b/files/leg.img
dmioctl create files --size 4M legs/a.img legs/b.img
dmioctl -m files add "nbds+unix:///files/leg?socket=$tmp/b.sock"
dmioctl -m files wait
exits 1 "'files' is in use there" machine drain "$(at b)"
dmioctl stop files
stop_named a b d e f
