#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'heal' rebuilds stopped volumes with rebuild-after= (Q19), and is quiet when its timer runs it.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

is_quiet ()
{
  (set +x; dmioctl heal --scheduled > said.text 2>&1)
  [ ! -s said.text ] || die "it says $(cat said.text)"
}

# has_been_away SECONDS: as if this host had seen that.
has_been_away ()
{
  sed -Ei "s/^machines=[0-9]+ [0-9]+/machines=${1}000000000 ${1}000000000/" "$absences"
}

heals_to ()
{
  dmioctl heal --scheduled && [ -e "$1/vol/leg.img" ]
}

on one
absences=$DMIO_ROOT/var/lib/dmio/absences
is_quiet
for m in n s w e f; do
  boot $m
done
random_file data 4M
for name in vol plain; do
  dmioctl create $name --from data "$(at n)" "$(at s)" "$(at w)"
done
dmioctl snapshot create vol@first

# The setting reaches a volume that is served elsewhere, and a stopped one.
(on two && dmioctl machine add "$(at n)" && dmioctl -m vol set rebuild-after=2h)
[ "$(status vol '.settings["rebuild-after"]')" = 2h ]
dmioctl stop vol
dmioctl stop plain
exits 0 'rebuild-after=1h' -m vol set rebuild-after=1h
is_quiet
[ ! -e "$absences" ]

kill_named w
is_quiet
has_been_away 4000
exits 1 'w.sock cannot be replaced: no other machine' heal --scheduled

# The time begins again when the machine has been back.  It comes with an empty disk.
rm -r w
boot w
exits 0 'volume vol is whole' heal --scheduled
same data w/vol/leg.img
[ ! -e w/plain ]
kill_named w
dmioctl machine add "$(at e)"
is_quiet
exits 1 'will be replaced in (59|60) min' heal vol
exits 1 'will be replaced in (59|60) min' -m vol status

# A server goes on from that time.
has_been_away 1800
dmioctl start vol
wait_for eval 'status vol .rebuild.state | grep waiting'
[ "$(status vol .rebuild.due_in)" -le 1800 ]
dmioctl stop vol

# The configuration overrides the record.
has_been_away 4000
exits 1 'is due' status
echo rebuild-after=off >> "$DMIO_ROOT/etc/dmio/vol.conf"
is_quiet
sed -i /^rebuild-after/d "$DMIO_ROOT/etc/dmio/vol.conf"
is_quiet

# It outlasts a reboot of this host, after which the machine gets time to boot, too.
has_been_away 4000
sed -i 's/^boot=.*/boot=earlier/' "$absences"
exits 1 'will be replaced in 10 min' heal vol
has_been_away 4000
exits 0 'volume vol is whole' heal --scheduled
same data e/vol/leg.img
[ ! -e e/plain ]
grep /e.sock "$DMIO_ROOT/etc/dmio/vol.conf"
is_quiet

echo damage > "$absences"
exits 1 'counts from now' heal --scheduled
is_quiet

dmioctl -m vol set rebuild-after=1s
dmioctl machine add "$(at f)"
kill_named n
wait_for heals_to f
dmioctl start vol
wait_for has vol 3 3
[ "$(status vol '.snapshots.list[0].copies')" -eq 3 ]
serves vol data
dmioctl stop vol
stop_named s e f
