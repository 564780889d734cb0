#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Neither rot, nor snapshots, nor former roles keep a volume from getting its copies back (Q19).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# make_volume NAME: with legs on n and s, and the witness w.
make_volume ()
{
  dmioctl create "$1" --size 1M "$(at n)" "$(at s)" "$(at w),witness"
  ask "$1" "write 0 65536 1" flush
}

has_cause ()
{
  status "$1" '.health.problems[].cause' | grep -x "$2"
}

rot ()
{
  printf rot | dd of="$1" bs=1 seek=8192 conv=notrunc status=none
}

for m in n s w e; do
  boot $m
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"

# Rot that is found while the other leg is away stays listed.
make_volume vol
dmioctl restart vol
dmioctl -m vol wait --timeout 60
rot s/vol/leg.img
kill_named n
! ask vol "read 8192 4096 1" || die "a rotten block was served"
boot n
dmioctl -m vol wait --timeout 60
has_cause vol damage-repairable
dmioctl -m vol scrub start --repair
wait_for cmp n/vol/leg.img s/vol/leg.img

# It does not stall a replace while nobody writes, and the last right copy stays.
dmioctl restart vol
dmioctl -m vol wait --timeout 60
rot s/vol/leg.img
kill_named n
dmioctl machine drain "$(at n)"
has_cause vol damage-lost
boot n
exits 0 'only right copy' machine prune --yes
dmioctl destroy --data --yes vol

# A former witness takes a leg, with its snapshots, and a former leg takes a vote.
make_volume roles
for name in one two three; do
  dmioctl snapshot create roles@$name
done
dmioctl machine drain "$(at w)"
dmioctl machine add "$(at w)"
dmioctl stop roles
kill_named n
dmioctl machine drain "$(at n)"
[ "$(find w/roles -name '*.img.dmbackup' | wc -l)" -eq 3 ]
boot n
kill_named e
dmioctl machine drain "$(at e)"
boot e
dmioctl destroy --data --yes roles

# Only n has a snapshot.  That does not keep the dead target of its replace.
make_volume only
dmioctl snapshot create only@one
dmioctl stop only
rm -r s/only/leg.img.dmpoints
kill_named n
dmioctl start only
dmioctl -m only pause
dmioctl -m only replace "$(at n)" "$(at e)"
kill_named e
dmioctl -m only replace --cancel "$(at n)"
dmioctl -m only resume
boot f
dmioctl machine drain "$(at n)" --to "$(at f)"
dmioctl stop only

# It is not drained until a heal has fetched that, also on a host that does not know it.
boot n
boot e
exits 1 'only copy of snapshot' machine drain "$(at n)"
on two
dmioctl machine add "$(at s)"
dmioctl heal
on one
dmioctl machine drain "$(at n)"

# A witness keeps its vote when a replace onto its machine is cancelled.
dmioctl create five --size 1M "$(at n)" "$(at s)" "$(at f)" "$(at w),witness" "$(at e),witness"
dmioctl -m five pause
dmioctl -m five replace "$(at n)" "$(at w)"
dmioctl -m five replace --cancel "$(at n)"
wait_for has five 3 5
dmioctl stop five
stop_named n s w e f
