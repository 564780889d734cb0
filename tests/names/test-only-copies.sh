#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Neither the undo of a create nor a prune deletes what may be the only copy of some data (Q13).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# question MACHINE EXPORT: the answer of its leg server.
question ()
{
  nbdcopy "nbds+unix://dmio@/$2?socket=$tmp/$1.sock&tls-psk-file=$tmp/key.psk" - | tr -d '\0'
}

# token_of MACHINE EXPORT: create it.
token_of ()
{
  question "$1" "$2@create=4194304" | awk '$1 == "done" { print $3 }'
}

# copy_has RESULT OPTION...: of a read of the first block of a new volume.
copy_has ()
{
  dmioctl create copy "${@:2}" legs/copy
  ask copy "read 0 4096 $1" "read 4096 4096 0"
  dmioctl destroy --data --yes copy
}

is_split ()
{
  [ "$(status "$1" '.legs[0].reason')" = "split brain" ]
}

requires nbdcopy libnbd-bin
for m in n s w e; do
  boot $m
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"

# A create that fails removes what it has made, also if it has asked for that twice.
ln -s n.sock x.sock
exits 1 'second address of' create twice --size 4M "$(at n)" "$(at s)" "$(at x)"
[ -z "$(find n s -name twice)" ]

# One that has lost a race cannot remove what the winner has taken, whether that runs or not.
token=$(token_of n won/leg)
dmioctl create won --size 4M "$(at n)" "$(at s)" "$(at w)"
ask won "write 0 4096 7" flush
question n "won/leg@discard=$token" | grep '^refused it stays'
dmioctl stop won
question n "won/leg@discard=$token" | grep '^refused it stays'
holds n/won/leg.img 0 4096 7
dmioctl destroy --data --yes won

# The only leg is moved to a machine that then loses it.
dmioctl create last --size 4M "$(at n)" "$(at s),witness" "$(at w),witness"
ask last "write 0 4096 1" flush
dmioctl stop last
dmioctl machine drain "$(at n)" --to "$(at e)"
dmioctl machine add "$(at n)"
kill_named e
exits 1 'too few machines.*adds one; .*e.sock' create many --size 4M --copies 4
rm -r e/last
boot e
exits 0 "'last' stays on .*n.sock.*not whole" machine prune --yes
holds n/last/leg.img 0 4096 1
dmioctl destroy --data --yes last

# The last leg has a wrong block, and the machine with the right one was away when it was drained.
dmioctl create rot --size 4M "$(at n)" "$(at s)" "$(at w),witness"
ask rot "write 0 4096 1" flush
dmioctl -m rot wait
dmioctl stop rot
kill_named s
dd if=/dev/urandom of=n/rot/leg.img bs=4k count=1 conv=notrunc
dmioctl start rot
dmioctl machine drain "$(at s)" --to "$(at e)"
boot s
exits 0 "'rot' stays on .*s.sock.*only right copy.*--salvage --from" machine prune --yes
holds s/rot/leg.img 0 4096 1
copy_has 1 --salvage --from "nbds+unix:///rot/leg?socket=$tmp/s.sock"

# Nothing calls that volume whole, and the block stays lost in a copy of a failed leg or of its file.
dmioctl -m rot fail "$(at e)"
copy_has '0 EIO' --from "nbds+unix:///rot/leg?socket=$tmp/e.sock"
dmioctl -m rot add "$(at e)"
wait_for has rot 2 3
dmioctl stop rot
cp -a e/rot files
fallocate --punch-hole --length 4096 files/leg.img
copy_has '0 EIO' --from files/leg.img
copy_has 0 --salvage --from files/leg.img
for command in heal 'heal rot' list; do
  # shellcheck disable=SC2086
  exits 0 "'rot' has lost blocks" $command
  ! grep whole said.text || die "$command calls it whole"
done
dmioctl list --json | jq -e '.[0] | .whole and .damaged'
dmioctl start rot
ask rot "write 0 4096 2" flush
dmioctl -m rot scrub start --wait
dmioctl machine prune --yes
[ ! -e s/rot ]
dmioctl destroy --data --yes rot

# While a volume is not whole, a drain can take the machine of its retired replica, which no prune frees.
dmioctl create back --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl machine drain "$(at w)" --to "$(at e)"
dmioctl machine add "$(at w)"
kill_named s
ask back "write 0 4096 3" flush
dmioctl machine drain "$(at s)"
holds w/back/leg.img 0 4096 3
boot s
dmioctl destroy --data --yes back

# Only n has 2 in these volumes, which go on from an image of s.
for name in drained replaced; do
  dmioctl create $name --size 4M "$(at n)" "$(at s)" "$(at w)"
  dmioctl stop $name
  cp -a s/$name $name.image
done
kill_named w
for name in drained replaced; do
  dmioctl start $name
  ask $name "write 0 4096 2" flush
  dmioctl stop $name
done
kill_named n s
for name in drained replaced; do
  cp --sparse=always $name.image/* s/$name
done
boot s
boot w
on two
for name in drained replaced; do
  dmioctl import "$(at s)" $name
  dmioctl start $name
  ask $name "write 4096 4096 3" flush
  dmioctl restart $name
done
boot n
wait_for is_split drained
wait_for is_split replaced
exits 0 'replica stays .split brain' -m replaced replace "$(at n)" "$(at e)"
wait_for has replaced 3 3
exits 0 "'drained' stays there.*split brain" machine drain "$(at n)" --to "$(at e)"
wait_for has drained 3 3
for name in drained replaced; do
  exits 0 "'$name' stays on .*n.sock.*split brain" machine prune --yes "$(at n)"
  grep split-brain n/$name/notes
  holds n/$name/leg.img 0 4096 2
  dmioctl stop $name
done
dmioctl create saved --from "nbds+unix:///drained/leg?socket=$tmp/n.sock" legs/a.img legs/b.img
ask saved "read 0 4096 2"
dmioctl stop saved
stop_named n s w e
