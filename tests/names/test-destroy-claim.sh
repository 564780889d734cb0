#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'destroy --data' leaves a volume to a host whose server may come back (Q12, Q13).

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
dmioctl machine add "$(at n)"
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 4096 1" flush
dmioctl -m vol set dead-after=1h
signal_server KILL vol

is_idle ()
{
  [ "$(dmioctl list --json "$(at "$1")" | jq 'map(select(.host)) | length')" -eq 0 ]
}
for m in n s w; do
  wait_for is_idle $m
done
on two
exits 1 'is serving' destroy --data --yes vol &
destruction=$!
wait_for grep -s 'not known to be dead' said.text
on one
dmioctl start vol
wait $destruction
ask vol "read 0 4096 1"

# The server stays away, and the leg servers have not opened the volume since they began.
dmioctl -m vol set dead-after=5s
signal_server KILL vol
for m in n s w; do
  kill_named $m
  boot $m
done
on two
exits 0 'its data is deleted' destroy --data --yes vol
[ -z "$(find n s w -name vol)" ]
stop_named n s w
