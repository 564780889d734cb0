#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q16: the machines of a destroyed volume are known until they are pruned or given up.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# make_volume NAME MACHINE MACHINE MACHINE
make_volume ()
{
  dmioctl create "$1" --size 4M "$(at "$2")" "$(at "$3")" "$(at "$4")"
  ask "$1" "write 0 4096 1" flush
}

for m in a b c d e f; do
  boot $m
done
on one
exits 0 'knows no machine' machine prune --yes
[[ $(< said.text) != *'no leftovers'* ]]
dmioctl machine add "$(at a)"

# One member has booted without its disk, and another has snapshots but no leg.
make_volume bare a b c
dmioctl snapshot create bare@first
dmioctl -m bare wait
dmioctl stop bare
kill_named b
rm b/bare/leg.img
boot b
kill_named c
mv c disk
boot c
exits 0 'may be left' destroy --data --yes bare
[ ! -e b/bare ]
exits 0 "c.sock shows neither 'bare'" machine prune --yes
kill_named c
rm -r c
mv disk c
boot c

# A host that knows one machine can finish that.
on two
dmioctl machine add "$(at a)"
exits 0 'data is deleted' destroy --data --yes bare
[ ! -e c/bare ]
kill_named c
exits 0 'no leftovers$' machine prune --yes
boot c

# Two drained machines are off.  One returns, and the other is given up.
make_volume off a e f
dmioctl machine drain "$(at e)" --to "$(at b)"
dmioctl machine drain "$(at f)" --to "$(at c)"
wait_for machine_has e .leftovers 1
kill_named e
kill_named f
exits 0 'may be left' destroy --data --yes off
[[ $(< two/etc/dmio/machines) != */[ef].sock* ]]
boot e
on one
exits 0 'off on .*e.sock is deleted' machine prune --yes
grep 'f.sock.*left out' said.text
exits 0 'given up' machine remove "$(at f)"
on two
exits 0 'no leftovers$' machine prune --yes

# Only the volume knows a machine whose vote was removed.
make_volume vote a b c
boot h
dmioctl -m vote add "$(at h),witness"
dmioctl -m vote log remove "nbds+unix:///vote/log?socket=$tmp/h.sock"
exits 0 'data is deleted' destroy --data --yes vote
[ ! -e h/vote ]
stop_named h

# A drained machine gets a new address.
make_volume vol a b d
dmioctl machine drain "$(at d)" --to "$(at c)"
wait_for grep -q voters d/vol/notes
kill_named d
mv d n
boot n
dmioctl machine add "$(at n)" "$(at e)"
exits 0 'vol on .*n.sock is deleted' machine prune --yes
exits 0 'no leftovers$' machine prune --yes

# A retired replica goes with its rescued volume.  Until then, a prune says why it stays.
dmioctl machine drain "$(at c)" --to "$(at n)"
dmioctl stop vol
for m in a b n; do
  kill_named $m
done
exits 0 "'vol' stays on .*c.sock" machine prune --yes
boot n
boot g
on three
dmioctl create new --from "nbds+unix:///vol/leg?socket=$tmp/n.sock" "$(at n)" "$(at e)" "$(at g)"
dmioctl destroy --data --yes vol
[ ! -e c/vol ]
dmioctl heal
dmioctl stop new
stop_named c e g n
