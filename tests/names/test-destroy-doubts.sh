#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'destroy --data' with clones of machines, after a split brain, and after a rescue (L8, M3, Q13).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# make_volume NAME: on n, s and w.  It is stopped.
make_volume ()
{
  dmioctl create "$1" --size 4M "$(at n)" "$(at s)" "$(at w)"
  ask "$1" "write 0 4096 1" flush
  dmioctl stop "$1"
}

for m in n s w; do
  boot $m
done
on one
make_volume vol
dmioctl machine list
for m in n s w; do
  cp -a --sparse=always $m ${m}2
  boot ${m}2
done

# A host is given only clones, and their logs name the originals.
on two
exits 1 'has a clone' import "$(at n2)"
[ ! -e "$DMIO_ROOT/etc/dmio/vol.conf" ]
dmioctl machine add "$(at n2)" "$(at s2)" "$(at w2)"
exits 1 'has a clone' destroy --data --yes vol
kill_named w2
exits 1 'has a clone' destroy --data --yes vol
exits 1 'has a clone' machine prune --yes
exits 1 'has a clone' machine drain "$(at n2)"
exits 1 'has a clone' -m vol grow --size 8M
dmioctl machine add "$(at n2)"
grep -F "$(at w2)" "$DMIO_ROOT/etc/dmio/machines"

# The logs show it without the ids of the machines.
rm -f {n2,s2}/.machine
exits 1 'has a clone' destroy --data --yes vol

# No replica is seen twice, but one is an original.
kill_named n
kill_named s
exits 1 'only its log names .*/w.sock' destroy --data --yes vol
[ "$(echo ?/vol/leg.img ?2/vol/leg.img)" = "$(echo {n,s,w,n2,s2,w2}/vol/leg.img)" ]

kill_named w
exits 1 'no majority' destroy --data --yes vol
for m in n s w; do
  boot $m
done
on one
dmioctl start vol
ask vol "read 0 4096 1"
exits 1 'for good on .*/n.sock and .*/s.sock and .*/w.sock' destroy --data vol < /dev/null
dmioctl destroy --data --yes vol
rm -r {n2,s2}/vol

# The configuration has another name than the replicas.
make_volume first
mv "$DMIO_ROOT"/etc/dmio/{first,second}.conf
exits 1 'for good on .*/n.sock' destroy --data second < /dev/null
exits 0 'data is deleted' destroy --data --yes second
[ -z "$(find n s w -name first)" ]

# A split brain: s forgets what it has written with n, and goes on with w.
make_volume split
kill_named w
cp -a --sparse=always s/split image
dmioctl start split
ask split "write 4096 4096 2" flush
dmioctl stop split
kill_named n
kill_named s
rm -r s/split
mv image s/split
boot s
boot w
on three
dmioctl import "$(at s)" split
dmioctl start split --takeover
ask split "write 8192 4096 3" flush
dmioctl restart split
dmioctl stop split
boot n
exits 0 'changes of its own' destroy --data --yes split
[ "$(echo ?/split/leg.img)" = n/split/leg.img ]
dmioctl machine add "$(at n)" "$(at s)" "$(at w)"
exits 0 'changes of its own' destroy --data --yes split
exits 0 'no leftovers' machine prune --yes

# What has stayed can be rescued, and then deleted.
dmioctl create saved --from "nbds+unix:///split/leg?socket=$tmp/n.sock" "$(at n)" "$(at s)" "$(at w)"
ask saved "read 4096 4096 2"
dmioctl destroy --data --yes split
[ ! -e n/split ]
dmioctl destroy --data --yes saved

# Two machines are lost.
on four
make_volume lost
kill_named n
kill_named s
exits 1 'no majority' destroy --data --yes lost
on five
dmioctl create rescued --from "nbds+unix:///lost/leg?socket=$tmp/w.sock" "$(at w)" "$(at n2)" "$(at s2)"
[ "$(dmioctl machine list --json --timeout 60 | jq -c 'map(.reachable)')" = '[true,true,true]' ]
wait_for has rescued 3 3
exits 1 'lost was rescued' status --check
exits 1 "rescued as 'rescued'" heal lost
cp w/lost/notes notes
sed -i '/^rescue-done=/d' w/lost/notes # as after a rescue that was killed
exits 1 'has not finished' destroy --data --yes lost
cp notes w/lost/notes
exits 0 'data may be left' destroy --data --yes lost
[ ! -e w/lost ]
ask rescued "read 0 4096 1"
dmioctl stop rescued

# They come back.
boot n
boot s
on four
exits 1 "rescued as 'rescued' and then destroyed" start lost
exits 0 "'lost' stays on .*n.sock.*was rescued" machine prune --yes
on five
dmioctl machine add "$(at n)" "$(at s)"
exits 0 "'lost' is left alone" start --all --takeover-if-dead --import
exits 1 'lost was rescued' status --check
dmioctl stop rescued
on four
exits 0 'data is deleted' destroy --data --yes lost
[ -z "$(find n s w -name lost)" ]
stop_named n s w n2 s2

# A leg's file is reused for a backup.
on six
dmioctl create old --size 1M legs/a.img legs/b.img
dmioctl stop old
dmioctl create new --size 1M legs/c.img legs/d.img
ask new "write 0 4096 7" flush
dmioctl -m new backup --overwrite legs/a.img
exits 0 'a.img stays' destroy --data --yes old
holds legs/a.img 0 4096 7
[ ! -e legs/b.img ]
dmioctl stop new
