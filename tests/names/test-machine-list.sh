#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A host knows machines by their ids, and follows them to new addresses (Q8).  'import' goes on after
# what it cannot use, and keeps the operator's lines.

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
list=$DMIO_ROOT/etc/dmio/machines
exits 0 'knows no machine' machine list
exits 1 'is no address' machine add "$(at n),witness"
exits 1 'is not added' machine add "$(at n)" "$(at nobody)" "$(at s)"
ln -s n.sock alias.sock
exits 0 'same machine' machine add "$(at w)" "$(at e)" "$(at n)" "$(at alias)"
[ "$(dmioctl machine list --json | jq -r '.[].id')" = "$(cat {n,s,w,e}/.machine)" ]

for name in a b c.dmbackup; do
  dmioctl create $name --size 4M "$(at n)" "$(at s)" "$(at w)"
done
ask b "write 0 4096 1" flush
cp -a w/a old-a
dmioctl -m a replace "$(at w)" "$(at e)"
wait_for has a 3 3
dmioctl -m a wait
for name in a b c.dmbackup; do
  dmioctl stop $name
done
machine_has w '.reachable, .replicas, .leftovers, .used > 0, .free > 0' 'true 3 1 true true'
machine_has e '.replicas, .leftovers, .promised' "1 0 $(( 4 << 20 ))"
exits 1 'has a member' machine remove "$(at w)"

# The leftover comes first, and the name of the second volume is taken.
on two
echo region=/other.img > "$DMIO_ROOT/etc/dmio/b.conf"
exits 1 "'b' is left out" import "$(at w)"
[ -e "$DMIO_ROOT/etc/dmio/c.dmbackup.conf" ]
rm "$DMIO_ROOT/etc/dmio/b.conf"
dmioctl import "$(at alias)"
config=$DMIO_ROOT/etc/dmio/b.conf
[ "$(grep -c /n.sock "$config")" -eq 2 ]
sed -i 's/^timeout=.*/timeout=50 # mine/; $a# Mine, too.\nquorum=3' "$config"
cp "$config" b.conf
dmioctl import "$(at s)"
cmp "$config" b.conf

# One machine that has missed a change of members is no reason to undo it.
dmioctl import "$(at s)" a
cp "$DMIO_ROOT/etc/dmio/a.conf" a.conf
stop_named n s w e
mv w/a left-a
mv old-a w/a
boot w
exits 0 'most of its machines are not found' import "$(at w)" a
cmp "$DMIO_ROOT/etc/dmio/a.conf" a.conf
stop_named w
rm -r w/a
mv left-a w/a
boot e

# All machines get new addresses, and one of them has no answer for a while.
for m in n s w; do
  mv $m new-$m
done
for m in n s w; do
  boot new-$m
  dmioctl import "$(at new-$m)" b
  [ $m != n ] || stop_named new-n
done
sed -E 's,/([nsw])\.sock,/new-\1.sock,' b.conf | cmp - "$config"
boot new-n
dmioctl start b
ask b "read 0 4096 1"
dmioctl stop b

on one
dmioctl machine add "$(at new-n)" "$(at new-s)" "$(at new-w)"
[ "$(dmioctl machine list --json | jq -r '.[].id')" = "$(cat {new-n,new-s,new-w,e}/.machine)" ]
dmioctl start a
wait_for has a 3 3
dmioctl stop a

# A new disk has a new id at the old address.
stop_named e
machine_has e '.reachable, .id' "false $(< e/.machine)"
former=$(< e/.machine)
rm -r e
boot e
exits 1 'another has its address' machine drain "$former"
dmioctl machine add "$(at e)"
[ "$(grep -F "$(at e)" "$list")" = "$(at e) $(< e/.machine)" ]
exits 0 'is off' machine remove --force "$(< e/.machine)"
exits 0 'was not on' machine remove --force "$(at e)"
machine_has e .added false
stop_named new-n new-s new-w e
