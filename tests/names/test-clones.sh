#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Labelled disks, which are loop devices, with their images and clones about (L2, L3), after a split
# brain, and when they come back under another name.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
is_root || skip "loop devices need root"
requires losetup mount
requires qemu-io qemu-utils
set -x

# plug DEVICE FILE: that disk has this name now.
plug ()
{
  losetup -d "$1"
  wait_for losetup "$1" "$2"
}

# put PATTERN: a write that is flushed, to a block that no sample is taken of; then the mirror is stopped.
put ()
{
  pattern=$1
  bounded qemu-io -f raw -c "write -P $1 53248 4096" -c flush "$(dmioctl uri m)"
  dmioctl stop m
}

has_it ()
{
  bounded qemu-io -f raw -c "read -P $pattern 53248 4096" "$(dmioctl uri m)"
}

start_whole ()
{
  dmioctl start m
  dmioctl -m m wait --timeout 120
  has_it
}

# elsewhere ARGUMENT...: on another machine.
elsewhere ()
{
  DMIO_ROOT=$tmp/other dmioctl "$@"
}

a='' b='' c=''
make_regions 100M a.disk b.first c.disk blank
new_disk a a.disk --lasting
new_disk b b.first --lasting
new_disk c c.disk --lasting
random_file image 4194304
dmioctl create m --from image "$a" "$b"
put 1
cp --sparse=always b.first b.old

# An image of the disk in its place is not believed, although nothing but its label shows its age.
start_whole
put 2
cp --sparse=always b.old b.disk
plug "$b" b.disk
exits 0 'older image.*left as it is' start m
has_it
cmp b.old b.disk
dmioctl -m m add "$b"
dmioctl -m m wait --timeout 120
cmp -n 4M -i "$(dmioctl examine --json "$a" | jq .leg.data_offset)" "$a" "$b"
put 3

# An old clone has the name of a disk that is there, too.
before=$(cksum b.old)
plug "$c" b.disk
plug "$b" b.old
for _ in 1 2; do
  start_whole
  [ "$(status m '[.legs[].spec | sub(",.*"; "")] | join(" ")')" = "$a $c" ]
  put 4
done
grep 'is a clone of the leg' "$(find "$DMIO_ROOT" -name '*.messages')"
[ "$(cksum b.old)" = "$before" ]

# So has a clone that was used: whether the mirror has gone on meanwhile or not, and with or without its original.
use_clone_of_a ()
{
  cp --sparse=always a.disk a.used
  plug "$a" a.used
  plug "$b" blank
  plug "$c" blank
  elsewhere import "$a"
  bounded qemu-io -f raw -c "write -P 99 53248 4096" -c flush "$(elsewhere uri m)"
  elsewhere destroy m
  before=$(cksum a.used)
  plug "$b" b.disk
}
mkdir other
use_clone_of_a
plug "$c" a.disk
start_whole
put 5
plug "$c" blank
plug "$a" a.disk
start_whole
put 6
[ "$(cksum a.used)" = "$before" ]

use_clone_of_a
plug "$a" a.disk
start_whole
put 7
plug "$a" a.used
dmioctl start m
has_it
put 8
plug "$a" a.disk
start_whole
put 9
[ "$(cksum a.used)" = "$before" ]

# Clones of all disks are used together, and so miss none.
use_clones_of_both ()
{
  cp --sparse=always a.disk a.used
  cp --sparse=always b.disk b.used
  plug "$a" a.used
  plug "$b" b.used
  plug "$c" blank
  elsewhere import "$a"
  for offset in 53248 2097152 3145728; do
    bounded qemu-io -f raw -c "write -P 99 $offset 4096" -c flush "$(elsewhere uri m)"
    elsewhere stop m
    [ "$1" = once ] && break
    elsewhere start m
  done
  elsewhere destroy m
  before=$(cksum a.used)
  plug "$b" b.disk
}
for used in once often; do
  use_clones_of_both $used
  plug "$c" a.disk
  start_whole
  put 20
  plug "$c" blank
  plug "$a" a.disk
  start_whole
  put 21
  [ "$(cksum a.used)" = "$before" ]
done

# Without its original, one whose label is no newer than the leg's is taken for an old image.
use_clones_of_both once
plug "$a" a.disk
start_whole
put 22
plug "$a" a.used
for next in 23 24; do
  dmioctl start m
  has_it
  put $next
done
plug "$a" a.disk
start_whole
put 25

# An old image is imported beside its original, which then loses that disk.
plug "$c" b.old
dmioctl import "$c" old
bounded qemu-io -f raw -c "read -P 1 53248 4096" -c "write -P 98 53248 4096" "$(dmioctl uri old)"
dmioctl destroy old

# It comes back under another name; and does so again after it has failed.
plug "$b" blank
dmioctl start m
has_it
plug "$c" b.disk
dmioctl -m m wait --timeout 120
[ "$(status m '.legs[1].spec | sub(",.*"; "")')" = "$c" ]
pull_disk "$c"
cp --sparse=always b.disk b.back
bounded qemu-io -f raw -c "write 0 4096" -c flush "$(dmioctl uri m)"
mv b.back b.disk
plug "$b" b.disk
dmioctl -m m wait --timeout 120
put 10
plug "$c" c.disk

# A disk that was replaced is not called a leg, although the new one has its name and number.
start_whole
dmioctl -m m fail "$b"
plug "$b" blank
dmioctl -m m replace "$b" "$c"
dmioctl -m m wait --timeout 120
put 11
plug "$b" c.disk
plug "$c" b.disk
start_whole
put 12
exits 0 '^leg: +1, removed$' examine "$c"

# Split brain: this machine goes on with its own side.  The other is given up, or imported.
plug "$c" blank
plug "$b" blank
dmioctl start m
put 13
plug "$a" c.disk
elsewhere import "$a"
bounded qemu-io -f raw -c "write -P 97 53248 4096" -c flush "$(elsewhere uri m)"
elsewhere destroy m
before=$(cksum c.disk)
plug "$b" c.disk
plug "$a" a.disk
dmioctl start m
has_it
refused 'overwrite' -m m add "$b"
dmioctl destroy m
[ "$(cksum c.disk)" = "$before" ]
dmioctl import "$b"
pattern=97 has_it
dmioctl -m m add --overwrite "$a"
dmioctl -m m wait --timeout 120
