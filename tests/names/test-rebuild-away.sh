#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Spares and rebuilds leave an announced machine alone (Q20), and warn of zones (Q18).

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
  boot $m zone=$m
done
boot e zone=n
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"

# The log of the stopped volume has an earlier address.
dmioctl create stopped --size 4M --rebuild-after 1s "$(at n)" "$(at s)" "$(at w)"
dmioctl stop stopped
stop_named w
mv w x
boot x zone=w
dmioctl machine add "$(at x)"
for name in spared served; do
  dmioctl create $name --size 4M "$(at n)" "$(at s)" "$(at x)"
done
dmioctl -m spared set spare-after=1
dmioctl restart spared
dmioctl machine away "$(at x)"
dmioctl -m spared spare add "$(at e)"
kill_named x
ask spared "write 0 4096 1" flush
exits 1 'announced as away' heal stopped
wait_for grep 'no spare replaces' "$DMIO_ROOT/var/lib/dmio/spared.messages"
[ ! -e e/spared ]

dmioctl machine back "$(at x)"
wait_for is_on spared 3 e
wait_for eval 'dmioctl heal --scheduled 2>&1 | grep "2 replicas in zone n"'
dmioctl -m served set rebuild-after=1s
wait_for is_on served 3 e
dmioctl -m served events --since 0 --timeout 0 | grep '2 replicas in zone n'
boot f zone=s
exits 0 '2 replicas in zone s' -m served replace "$(at e)" "$(at f)"
exits 0 '2 replicas in zone' -m spared add "$(at f),witness"
dmioctl stop served
dmioctl stop spared
stop_named n s e f
