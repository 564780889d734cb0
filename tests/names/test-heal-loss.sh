#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q3: a loss of writes that 'heal' has found is told by the next server for clients, however late
# that starts.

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
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl set dead-after=3
dmioctl set reconnect-window=5
dmioctl restart vol
kill_named w
ask vol "write 0 4096 1" flush "write 0 4096 2"
signal_server KILL vol
kill_named n
kill_named s
for m in n s w; do
  boot $m
done
dmioctl heal
sleep 6
dmioctl start vol --takeover
dmioctl events --since 0 --timeout 0 | grep writes-lost
dmioctl stop vol
stop_named n s w
