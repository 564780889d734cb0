#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A host that is a machine has one key file for both.  A change of the key cuts neither off from
# machines or hosts that the caller does not know, and each step leaves all able to connect.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

machines=(a b c d e f g h i)

# as HOST COMMAND...
as ()
{
  DMIO_ROOT=$tmp/$1 "${@:2}"
}

all_connect ()
{
  local host m
  for host in one a b e; do
    for m in a e; do
      as $host dmioctl list "$(at $m)" > /dev/null
    done
  done
}

for m in "${machines[@]}"; do
  on "$m"
  mkdir "$m/legs"
  launch_named "$m" -U "$tmp/$m.sock" --tls=require "--tls-psk=$tmp/$m/etc/dmio/key.psk" \
               "$leg_plugin" "dir=$m/legs" "key-file=$m/etc/dmio/key.psk"
  await_named "$m"
done
on one
dmioctl machine add "$(at a)" "$(at b)"

# Host b uses a machine that is unknown here: by its list, and then by a volume, even if that is down.
as b dmioctl machine add "$(at c)"
exits 1 "b.sock.* uses .*c.sock.*machine add" key rotate
as b dmioctl machine remove "$(at c)"
as b dmioctl create db --size 4M "$(at c)" "$(at d)" "$(at e)"
as b dmioctl stop db
exits 1 "b.sock.* uses .*machine add" key retire --yes
stop_named c d e
exits 1 "b.sock.* uses .*machine add" key rotate
for m in c d e; do
  restart_named $m
done

# Also if only tombstones say where its volume has gone.
as a dmioctl create moved --size 1M "$(at a)" "$(at b)" "$(at i)"
cp a/etc/dmio/moved.conf first.conf
for pair in a:f b:g i:h; do
  as a dmioctl machine drain "$(at ${pair%:*})" --to "$(at ${pair#*:})"
done
as a dmioctl machine prune --yes
cp first.conf a/etc/dmio/moved.conf
rm -f a/etc/dmio/machines
exits 1 "a.sock.* uses .*/[fgh].sock.*machine add" key rotate
as a dmioctl destroy --data --yes moved
as a dmioctl machine add "$(at a)" "$(at b)" "$(at i)"
rm a/etc/dmio/machines

# Host b does not know that it is a machine, which others use.
as b exits 1 'leg server of this host.*machine add' key rotate
for m in "${machines[@]}"; do
  cmp key.psk "$m/etc/dmio/key.psk"
done

# One machine of the volume leads to the others.  A dead machine in a list holds nothing up.
dmioctl machine add "$(at c)"
at gone >> b/etc/dmio/machines
[ "$(dmioctl key rotate --json | jq '.machines | length')" = 5 ]
all_connect

# The retirement ends half way, and the last machine still prefers the old key.
tac e/etc/dmio/key.psk > reversed
cp reversed e/etc/dmio/key.psk
mkdir b/etc/dmio/key.psk.dmnew
exits 1 'cannot be written' key retire --yes
! grep -qxf key.psk a/etc/dmio/key.psk || die "the retirement has not begun"
all_connect
rmdir b/etc/dmio/key.psk.dmnew
dmioctl key retire --yes
as b dmioctl start db

# The spare of that volume has a member of another, which has a spare, too.
for m in f g h i; do
  cp b/etc/dmio/key.psk $m/etc/dmio
done
as b dmioctl -m db spare add "$(at f)"
as f dmioctl create far --size 4M "$(at f)" "$(at g)" "$(at h)"
as f dmioctl -m far spare add "$(at i)"
[ "$(dmioctl key rotate --json | jq '.machines | length')" = 9 ]

# A drained machine gets the key while it has leftovers, but holds nothing up.
as f dmioctl machine drain "$(at h)" --to "$(at a)"
dmioctl key retire --yes
cmp {one,h}/etc/dmio/key.psk
mkdir h/etc/dmio/key.psk.dmnew
exits 0 'cannot be written.*left out' key rotate
exits 0 'h.sock.*left out' key retire --yes
stop_named h
exits 0 'h.sock.*left out' key rotate
restart_named h
as f dmioctl stop far
as b dmioctl stop db
stop_named "${machines[@]}"
