#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl gives up on a server of its own that does not get ready, and on another process that keeps
# the list of machines locked.  It waits for two minutes first.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

for m in n s w; do
  boot $m
done
on two
exec {lock}< "$DMIO_ROOT/etc/dmio"
flock "$lock"
dmioctl machine add "$(at n)" 2> locked.text {lock}<&- &
adding=$!

on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)" {lock}<&-
dmioctl stop vol
before_nbdkit <<< "echo \$\$ > $tmp/own.pid; exec sleep 600"
exits 1 'not got ready.*machine list' grow vol --size 8M
has_ended "$(< own.pid)"

status=0
wait $adding || status=$?
[ $status -eq 1 ]
grep 'lslocks' locked.text
stop_named n s w
