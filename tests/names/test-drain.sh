#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'machine drain' moves legs and votes, wherever their volumes are served, also off a dead machine.
# Its own server ends with it, and a second run goes on.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

is_served ()
{
  dmioctl list "$(at n)" > list.text
  grep -q "^cold .*$1\$" list.text
}

for m in n s w e x; do
  boot $m
done
on two
dmioctl create there --size 4M "$(at n)" "$(at s)" "$(at w)"
ask there "write 0 65536 2" flush
dmioctl create cold --size 4M "$(at n)" "$(at s)" "$(at w)"
ask cold "write 0 4194304 3" flush
run=$(status cold .run_id)
dmioctl -m cold set resync-rate=1K
dmioctl stop cold
on one
dmioctl create here --size 4M "$(at n)" "$(at s)" "$(at w),witness"
ask here "write 0 65536 1" flush

exits 1 'there is no machine' machine drain "$(at slip)"
exits 1 'that is to be drained' machine drain "$(at w)" --to "$(at w)"
exits 1 "'there': no machine that it does not use yet" machine drain "$(at w)"
exits 1 'no machine of --to' machine drain "$(at w)" --to "$(at n)"
exits 1 'has a member on' machine remove "$(at w)"
dmioctl machine add "$(at e)"

# It is killed during the resync of the stopped volume.
"${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" machine drain "$(at w)" &
drain=$!
wait_for test -e e/cold/leg.img
on two
wait_for is_served --maintenance
kill -KILL $drain
wait $drain || :
wait_for is_served ' -'
dmioctl start cold
[ "$(status cold .run_id)" = "$run" ]
[ "$(status cold '.legs | length')" = 4 ]
dmioctl -m cold set resync-rate=
dmioctl stop cold

on one
dmioctl machine drain --json "$(at w)" > drained.json
[ "$(jq -r --arg to "$(at e)" 'map(select(.to == $to and .error == null).name) | join(" ")' \
       drained.json)" = "cold here there" ]
dmioctl machine remove "$(at w)"
[ ! -e e/here/leg.img ]
[ ! -e "$DMIO_ROOT/etc/dmio/cold.conf" ]
grep -q e.sock "$DMIO_ROOT/etc/dmio/here.conf"
wait_for is_served ' -'
exits 0 'is drained' machine drain "$(at w)"

# A drained machine is not chosen, until it is added again.
rm -r w/here w/there w/cold
kill_named s
exits 1 'w.sock: is drained' machine drain "$(at s)" --to "$(at w)"
dmioctl machine add "$(at w)"
dmioctl -m here spare add "$(at x)"
dmioctl machine drain "$(at s)" --to "$(at w)"
dmioctl machine remove "$(at s)"
dmioctl machine drain "$(at x)"
[ "$(status here '.spares | length')" = 0 ]

wait_for has here 2 3
ask here "read 0 65536 1"
dmioctl stop here
on two
dmioctl import "$(at n)" cold
dmioctl start cold
[ "$(status cold .run_id)" = "$run" ]
for name in there cold; do
  wait_for has $name 3 3
  dmioctl stop $name
  cmp n/$name/leg.img e/$name/leg.img
  cmp n/$name/leg.img w/$name/leg.img
done
stop_named n w e x
