#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A drain needs a majority of the other voters.  It waits for one whose machine has just come back,
# and is refused while that machine is down.  When it ends, the new machine has the checksums, too.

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
dmioctl create stopped --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl create served --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl machine add "$(at e)"

kill_named w
for name in served stopped; do
  ask $name "write 0 65536 1" flush
done
dmioctl stop stopped
exits 1 "too few voters" machine drain "$(at n)"

# Its empty directory makes the return take seconds.
rm -r w/served w/stopped
boot w
dmioctl machine drain "$(at n)"
kill_named n
dmioctl start stopped
for name in stopped served; do
  [ "$(status $name .integrity.copies)" = 3 ]
  wait_for has $name 3 3
  ask $name "read 0 65536 1"
  dmioctl stop $name
done
stop_named s w e
