#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A machine is cut off while volumes are stopped, and returns with their connections still open.
# These pass for no server (Q13).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires socat socat
set -x

for machine in x y z; do
  boot $machine
done
mv z.sock z.real
socat UNIX-LISTEN:z.sock,fork,backlog=64,unlink-close=0 UNIX:z.real 9>&- &
cable=$!
at_exit "kill -KILL \$(pgrep -P $cable) $cable"
wait_for test -S z.sock
on here
dmioctl machine add "$(at x)" "$(at y)" "$(at z)"
for name in started destroyed pruned; do
  dmioctl create $name --size 4M "$(at x)" "$(at y)" "$(at z)"
done

mv z.sock z.away
for connection in $(pgrep -P $cable); do
  kill -STOP "$connection" || has_ended "$connection"
done
stops=()
for name in started destroyed pruned; do
  dmioctl stop $name &
  stops+=($!)
done
for stop in "${stops[@]}"; do
  wait "$stop"
done
exits 0 'may be left' destroy --data --yes pruned
mv z.away z.sock
[ "$(dmioctl list --json "$(at z)" | jq 'map(select(.host)) | length')" -eq 3 ]

[[ $(dmioctl list) != *elsewhere* ]]
dmioctl machine check "$(at z)"
exits 0 'its data is deleted' destroy --data --yes destroyed
[ ! -e z/destroyed ]
dmioctl machine prune --yes
[ ! -e z/pruned ]
dmioctl start started
dmioctl stop started
for machine in x y z; do
  kill_named $machine
done
