#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Any host finds what a volume has retired, and names the machines that it cannot see (Q13, Q16).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires nbdinfo libnbd-bin
set -x

# move OLD NEW
move ()
{
  on one
  dmioctl -m vol replace "$(at "$1")" "$(at "$2")"
  wait_for has vol 3 3
}

# export_of MACHINE NAME: its URI.
export_of ()
{
  echo "nbds+unix://dmio@/$2?socket=$tmp/$1.sock&tls-psk-file=$tmp/key.psk"
}

lacks_snapshot ()
{
  [ -z "$(find "$1" -name "$2.*")" ]
}

for m in n s w e f; do
  boot $m
done
on two
dmioctl machine add "$(at n)"
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w)"
ask vol "write 0 4096 1" flush

# A leg that returns loses the snapshots that were deleted meanwhile.
dmioctl snapshot create vol@secret
dmioctl snapshot create vol@kept
dmioctl -m vol remove "$(at w)"
seen=$(< w/vol/leg.img.dmterm)
exits 0 'machine prune' snapshot delete vol@secret
dmioctl -m vol add "$(at w)"
wait_for has vol 3 3
wait_for lacks_snapshot w secret
ls w/vol/leg.img.dmpoints/kept.*.img

# A deletion that was decided before that return is refused.
dmioctl -m vol remove "$(at w)"
wait_for machine_has w .leftovers 1
id=$(bounded nbdinfo "$(export_of w vol/leg@replica)" | grep -oP 'replica=\K[^,]*')
late="vol/leg@delete=$(status vol .uuid).$(printf %u "0x$id").${seen%%.*}..${seen##*.}"
bounded nbdcopy "$(export_of w "$late")" - | grep -a 'another label or term'

# A witness loses its old leg, but not while the volume may need that.
kill_named s
ask vol "write 4096 4096 2" flush
exits 0 "'vol' stays on .*w.sock.*not whole" machine prune --yes
boot s
wait_for has vol 2 3
wait_for machine_has w .leftovers 1
[ "$(dmioctl machine prune --yes --json | jq -c 'map([.kind, .witness])')" = '[["retired",true]]' ]
[ -z "$(find w -name 'leg.img*')" ]
has vol 2 3
dmioctl -m vol add "$(at w)"
wait_for has vol 3 3

# Only the record leads the second host to w.  Once that is pruned, nobody misses it.
move w e
on two
kill_named w
exits 0 'w.sock.*left out' machine prune --yes
[[ $(< said.text) != *'no leftovers'* ]]
boot w
exits 0 'vol on .*w.sock is deleted' machine prune --yes
kill_named w
exits 0 'no leftovers$' machine prune --yes

# One host gives a machine up for all.
move e f
kill_named e
on two
exits 0 'e.sock.*left out' machine prune --yes
on one
exits 0 'given up' machine remove "$(at e)"
on two
exits 0 'no leftovers$' machine prune --yes

# A destruction deletes retired replicas, and names those that it cannot reach.
boot g
boot h
move f g
move g h
ask vol "read 0 4096 1"
dmioctl stop vol
kill_named g
on two
exits 0 'g.sock does not answer' destroy --data --yes vol
grep 'may be left' said.text
[ "$(echo ?/vol)" = 'e/vol g/vol' ]
boot g
dmioctl machine prune --yes
[ ! -e g/vol ]
stop_named n s f g h
