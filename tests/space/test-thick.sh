#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A volume of 'create --thick' stays allocated when it grows and when it gets new legs.  Without room
# for that, a command is refused and changes nothing.

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# are_thick MIB FILE...
are_thick ()
{
  local file
  for file in "${@:2}"; do
    [ "$(stat -c %s "$file")" -eq $(( $1 << 20 )) ] || die "$file has another size"
    [ "$(stat -c %b "$file")" -ge $(( $1 << 11 )) ] || die "$file is not allocated"
  done
}

small tight 12
for m in n s w e tight; do
  boot $m
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)" "$(at tight)"
dmioctl create vol --size 4M --thick "$(at n)" "$(at s)" "$(at tight)"
ask vol "write 0 4096 1" flush

exits 1 'tight.*make room' grow vol --size 16M
are_thick 4 {n,s,tight}/vol/leg.img
dmioctl grow vol --size 8M
are_thick 8 {n,s,tight}/vol/leg.img

# A machine misses a growth.  What is in the page cache passes for data, which a resync could punch.
dmioctl -m vol replace "$(at tight)" "$(at w)"
dmioctl -m vol wait --timeout 60
wait_for has vol 3 3
dmioctl machine prune --yes
kill_named w
dmioctl grow vol --size 16M
cat w/vol/leg.img > /dev/null
boot w
wait_for has vol 3 3
are_thick 16 {n,s,w}/vol/leg.img

exits 1 'make room' -m vol replace "$(at w)" "$(at tight)"
[ ! -e tight/vol ]
exits 1 'too little free space' -m vol spare add "$(at tight)"
dmioctl stop vol
exits 1 'too little free space' machine drain "$(at w)" --to "$(at tight)"
dmioctl machine drain "$(at w)" --to "$(at e)"
are_thick 16 e/vol/leg.img

# A machine is back without its replica: first on a disk that is too small.  Another leg is stale.
dmioctl start vol
dmioctl -m vol wait --timeout 60
kill_named s
ask vol "write 8192 4096 2" flush
dmioctl stop vol
boot s
kill_named e
mv e/.machine id
rm -r e
small e 32
fallocate -l 20M e/.more
cp id e/.machine
boot e
exits 1 'make room' heal
cmp {n,s}/vol/leg.img
[ ! -e e/vol/leg.img ]
exits 1 'make room' heal
rm e/.more
dmioctl heal
are_thick 16 e/vol/leg.img
dmioctl start vol
ask vol "read 0 4096 1"

# A machine misses a growth for which it has no room.  The status says so, also after a restart.
lacks_room ()
{
  [[ $(status vol '.legs[].reason') = *'no room for a thick leg'* ]]
}
dmioctl -m vol wait --timeout 60
kill_named e
fallocate -l 10M e/.more
dmioctl grow vol --size 24M
boot e
wait_for lacks_room
dmioctl restart vol
wait_for lacks_room
rm e/.more
wait_for has vol 3 3
are_thick 24 e/vol/leg.img

# If the quorum needs such a leg, or one that is made anew, it is used without its room.
has_voters ()
{
  [ "$(status vol .log.copies)" = "$1" ]
}
for loses_replica in false true; do
  dmioctl -m vol wait --timeout 60
  kill_named e
  if $loses_replica; then
    rm -r e/vol
    fallocate -l 16M e/.more
  else
    fallocate -l 3M e/.more
    dmioctl grow vol --size 28M
  fi
  ask vol "write 0 4096 2" flush
  wait_for has_voters 2
  boot e
  wait_for has_voters 3
  kill_named s
  ask vol "write 0 4096 3" flush "write 0 4096 1" flush
  [ "$(stat -c %b e/vol/leg.img)" -lt $(( 28 << 11 )) ]
  boot s
  rm e/.more
  wait_for has vol 3 3
  dmioctl grow vol --size 28M
  are_thick 28 e/vol/leg.img
done
grep 'without its room' "$DMIO_ROOT/var/lib/dmio/vol.messages"
dmioctl stop vol

# Files.  Two of them share a file system.
small both 24
dmioctl create files --size 4M --thick both/{a,b}.img
ask files "write 0 4096 1" flush
exits 1 'make room' grow files --size 16M
are_thick 4 both/{a,b}.img
dmioctl grow files --size 8M
are_thick 8 both/{a,b}.img
# Neither the server nor the next one takes a growth for an outside write.
dmioctl grow files --size 8M
ask files "read 0 4096 1"
dmioctl -m files wait --timeout 60
dmioctl grow files --size 8M
dmioctl restart files
is_healthy files
[ "$(grep -cE 'another program|somebody else' "$DMIO_ROOT/var/lib/dmio/files.messages")" = 0 ]
exits 1 'make room' -m files add --create both/c.img
[ ! -e both/c.img ]
truncate -s 8M c.img
cat c.img > /dev/null
dmioctl -m files add c.img
dmioctl -m files wait --timeout 60
are_thick 8 c.img
dmioctl -m files fail "$tmp/c.img"
rm c.img
dmioctl -m files add --create c.img
dmioctl -m files wait --timeout 60
are_thick 8 c.img
dmioctl restart files
is_healthy files
ask files "read 0 4096 1"
dmioctl stop files

dmioctl create thin --size 4M legs/{a,b}.img
dmioctl grow thin --size 8M
[ "$(stat -c %b legs/a.img)" -lt 2048 ]
dmioctl stop thin

# Within keep-free=, a leg can still be written where it has its room, even if a trim has given some back.
DMIO_SPACE_FS=ext4 small kept 48
boot kept keep-free=20%
dmioctl create trimmed --size 8M --thick "$(at kept)" "$(at n),witness" "$(at s),witness"
ask trimmed "write 0 4096 1" "trim 1048576 1048576" flush
fallocate -l "$(( $(df --output=avail -k kept | tail -n 1) - 8192 ))K" kept/.images
ask trimmed "write 4194304 65536 2" flush "read 4194304 65536 2"
ask trimmed "write 1048576 65536 2 ENOSPC"
dmioctl stop trimmed
stop_named n s w e tight kept
