#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# While a vote moves, 'destroy --data' needs the voters that a start needs (Q4, Q13).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# half_moved NAME: a stopped volume whose vote is moving from w to e.
half_moved ()
{
  dmioctl create "$1" --size 4M "$(at n)" "$(at s)" "$(at w)"
  dmioctl -m "$1" add "$(at e),witness"
  dmioctl stop "$1"
  mark_move "$1" w n s e
}

for m in n s w e; do
  boot $m
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"
half_moved vol
dmioctl create even --size 4M "$(at n)" "$(at s)" "$(at w)" "$(at e),witness"
dmioctl stop even
cp -a one two

# No half will do that has one of the two.
kill_named n s
exits 1 'no majority' destroy --data --yes vol
boot n
kill_named w
exits 1 'no majority' destroy --data --yes vol
boot s

# Nor will any half if no vote moves.
kill_named e
exits 1 'no majority' destroy --data --yes even

dmioctl destroy --data --yes vol || :
[ -z "$(find n s -name vol)" ]

# The other half cannot start, and one tombstone shows that it is left over.
boot w
boot e
kill_named n s
on two
exits 1 'no majority' start vol
boot s
dmioctl machine prune --yes "$(at w)"
dmioctl machine prune --yes "$(at e)"
[ -z "$(find w e -name vol)" ]
stop_named s w e
