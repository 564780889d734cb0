#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A voter that has its label block and no superblock yet counts for dmioctl if, and only if, it counts
# for a start (Q4).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

uses_copies ()
{
  [ "$(status "$1" .log.copies)" = "$2" ]
}

for m in n s w e; do
  boot $m
done
random_file data 4M
on one
names=(healed destroyed ahead)
for name in "${names[@]}"; do
  dmioctl create "$name" --size 4M "$(at n)" "$(at s)" "$(at w)"
done
cp n/ahead/log.img old.img

# The copies on w are written anew, and their label blocks say how far the logs have got.
kill_named w
for name in "${names[@]}"; do
  bounded nbdcopy --flush data "$(dmioctl uri "$name")"
  wait_for uses_copies "$name" 2
done
boot w
for name in "${names[@]}"; do
  wait_for has "$name" 3 3
  dmioctl stop "$name"
  erase_supers "$name" w
done

# Such a copy has a vote, but its volume is not whole.
listed healed '.takeover, .whole' 'true false'

# It has none if it may have known of commits that the others lack.
cat old.img > n/ahead/log.img
kill_named s
listed ahead .takeover false
exits 1 'no majority' start ahead
exits 1 'no majority' destroy --data --yes ahead

listed healed .takeover true
on two
dmioctl machine add "$(at n)"
exits 2 'healed is served nowhere, and lacks copies' status --check
on one
exits 1 'bring that machine back' heal healed
dmioctl start healed
serves healed data
dmioctl stop healed

dmioctl destroy --data --yes destroyed || :
[ -z "$(find n w -name destroyed)" ]

# The voter is new, and the third of four.
boot s
dmioctl create moving --size 4M "$(at n)" "$(at s)" "$(at w),witness"
dmioctl -m moving add "$(at e),witness"
dmioctl stop moving
mark_move moving w n s
erase_supers moving e
kill_named s
listed moving .takeover true
dmioctl start moving
dmioctl stop moving
stop_named n w e
