#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A server has died between the two commits that move the vote of a witness (Q4).  Today's release
# goes on with the two voters that stay, also on another host, and ends the move.  d8e7ba04 needs
# three of the four voters, and then takes over rightly (U2).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
set -x

earlier=d8e7ba04

# half_moved NAME: a stopped volume with legs on n and s, whose third vote is moving from w to e.
half_moved ()
{
  dmioctl create "$1" --size 4M "$(at n)" "$(at s)" "$(at w),witness"
  dmioctl -m "$1" add "$(at e),witness"
  bounded nbdcopy --flush data "$(dmioctl uri "$1")"
  dmioctl stop "$1"
  mark_move "$1" w n s e
}

build_release $earlier
for m in n s w e; do
  boot $m
done
random_file data 4M
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"
half_moved here
half_moved there
half_moved halves
use_release $earlier
half_moved back
use_release today

# The other half is too few.
kill_named n s
exits 1 'no majority' start halves
boot n
boot s

kill_named w e
listed here .takeover true
dmioctl start here
serves here data

on two
dmioctl import "$(at n)" there
dmioctl start there --takeover
serves there data
boot e
wait_for is_on there 2 e
dmioctl stop there
on one
wait_for is_on here 2 e
dmioctl stop here

kill_named e
use_release $earlier
exits 1 'no majority' start back
boot e
dmioctl start back
serves back data
dmioctl stop back

# That release has dropped the mark, so it may have changed the voters in ways that the mark forbids.
use_release today
kill_named e
exits 1 'no majority' start back
stop_named n s
