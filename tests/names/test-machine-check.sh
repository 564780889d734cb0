#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Any host sees where each volume of its machines is served and whether it is whole, and knows
# whether a machine can be switched off.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# objects MACHINE REASONS: each is a volume and a cause.
objects ()
{
  local status=0
  dmioctl machine check --json "$(at "$1")" > answer.json || status=$?
  [ "$status $(jq -r '.reasons | map("\(.volume) \(.cause)") | join(", ")' answer.json)" = "2 $2" ]
}

# checks STATUS REGEXP: a machine that is short of space, as this one may be, is no concern here.
checks ()
{
  local status=0
  dmioctl status --check > check.text || status=$?
  grep -E -- "$2" check.text
  [ $status -eq "$1" ] || { [ "$1 $status" = '0 1' ] && grep 'has only' check.text; }
}

can_all_go ()
{
  local m
  for m in n s w; do
    dmioctl machine check --wait "$(at $m)"
  done
}

for m in n s w; do
  boot $m
done
on one
dmioctl create cold --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl stop cold
dmioctl create hot --size 4M "$(at n)" "$(at s)" "$(at w),witness"
ask hot "write 0 4096 1" flush
wait_for listed hot '.state, .served, .whole, .takeover' 'running here true true'
checks 2 'cold is not running'

on two
dmioctl machine add "$(at n)"
wait_for listed cold '.state, .served, .whole, .takeover' 'remote nowhere true true'
dmioctl import "$(at n)" hot
listed hot '.state, .served, .host' "stopped elsewhere $(hostname)"
checks 0 '2 of 2 mirrors ok'
dmioctl metrics > metrics.text
grep -x 'dmio_up{mirror="hot"} 0' metrics.text
grep -x 'dmio_volume_served{mirror="hot",uuid=".*",where="elsewhere"} 1' metrics.text
[ "$(grep -c '^dmio_machine_free_bytes{' metrics.text)" -eq 3 ]
[ "$(dmioctl list --json --timeout 0 | jq -c 'map(.served)')" = '[null]' ]
can_all_go
exits 1 'neither an address' machine check north

# A quorum in the configuration of this host, and in that of the host that serves the volume.
cp "$DMIO_ROOT/etc/dmio/hot.conf" hot.conf
echo quorum=2 >> "$DMIO_ROOT/etc/dmio/hot.conf"
objects n 'hot needed'
cp hot.conf "$DMIO_ROOT/etc/dmio"
(on one && echo quorum=2 >> "$DMIO_ROOT/etc/dmio/hot.conf" && dmioctl restart hot)
objects n 'hot needed'
dmioctl machine check --wait "$(at w)"
(on one && cp hot.conf "$DMIO_ROOT/etc/dmio" && dmioctl restart hot)
can_all_go

# A machine is away, and comes back with an empty disk.  Only the volume that runs is healed.
kill_named s
objects s 'null unreachable'
objects w 'cold needed, hot needed'
exits 2 'cannot be switched off' machine check --wait --timeout 0 "$(at n)"
checks 1 'hot is served on .*lacks copies.* does not answer'
rm -r s
boot s
wait_for listed hot .whole true
listed cold '.whole, .takeover, .in_sync' 'false true 2'
checks 1 'cold is served nowhere, and lacks copies'
objects n 'cold needed'
dmioctl machine check --wait "$(at s)"

# A leg whose log is gone cannot be judged.
(on one && dmioctl stop hot)
kill_named w
listed cold '.served, .takeover' 'unknown false'
checks 2 'cold .*too few'
mv n/cold/log.img cold.log
objects n 'hot needed, cold unknown'
stop_named n s
