#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A machine returns after its rebuild has ended, or was interrupted (Q19).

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
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"
random_file data 4M

# It has the only copy of a snapshot.
dmioctl create a --from data --rebuild-after 1s "$(at n)" "$(at s)" "$(at w),witness"
dmioctl snapshot create a@only
kill_named s
find n/a -mindepth 2 -type f -delete
wait_for is_on a 2 e
[ "$(status a '.snapshots.list[0].copies')" -eq 0 ]
boot s
wait_for eval 'status a ".snapshots.list[0].copies" | grep -x 2'

# Also at another address, while the volume is stopped.
dmioctl -m a wait
dmioctl stop a
find {n,e}/a -mindepth 2 -type f -delete
kill_named s
mv s moved
boot moved
dmioctl machine add "$(at moved)"
dmioctl heal --scheduled
diff -r {moved,e}/a/leg.img.dmpoints
kill_named moved
mv moved s
boot s
dmioctl machine add "$(at s)"
dmioctl start a

# Without its leg nothing shows which snapshots it has, so they stay.
dmioctl -m a wait
kill_named s
rm s/a/leg.img
boot s
dmioctl machine prune --yes
[ -n "$(ls s/a/leg.img.dmpoints)" ]

# A server does not notice that its files are deleted.
dmioctl -m a wait
rm -r e/a
if dmioctl heal a; then
  same data e/a/leg.img
fi
dmioctl -m a set rebuild-after=off
dmioctl stop a

# The server dies half way.
dmioctl create b --from data --rebuild-after 1s "$(at n)" "$(at s)" "$(at w)"
dmioctl -m b set dead-after=5
dmioctl restart b
dmioctl -m b pause
kill_named w
wait_for eval 'status b .rebuild.state | grep running'
kill -KILL "$(< "$DMIO_ROOT/run/dmio/b/pid")"
boot w
wait_for eval 'dmioctl heal --scheduled && listed b .whole true'
same data e/b/leg.img

# A server that is silent for less than rebuild-after= may only be cut off.
dmioctl create c --from data --rebuild-after 1h "$(at n)" "$(at s)" "$(at w)"
dmioctl -m c set dead-after=5
dmioctl -m c pause
kill_named w
dmioctl -m c replace "$(at w)" "$(at e)"
signal_server KILL c
sleep 6
dmioctl heal --scheduled c
listed c .whole false
stop_named n s e
