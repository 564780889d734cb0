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
make_regions 100M a.disk b.disk c.disk blank
new_disk a a.disk
new_disk b b.disk
new_disk c c.disk
random_file image 4194304
dmioctl create m --from image "$a" "$b"
put 1
cp --sparse=always b.disk b.old

# An image of the disk in its place is not believed, although nothing but its label shows its age.
start_whole
put 2
cp --sparse=always b.old b.restored
plug "$b" b.restored
dmioctl start m
dmioctl -m m wait --timeout 120
cmp -n 4M -i "$(dmioctl examine --json "$a" | jq .leg.data_offset)" "$a" "$b"
put 3
mv b.restored b.disk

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

# So has one that was used.
plug "$a" c.disk
plug "$c" c.disk
mkdir other
elsewhere import "$b"
bounded nbdcopy --flush <(head -c 4096 /dev/urandom) "$(elsewhere uri m)"
elsewhere destroy m
before=$(cksum b.old)
plug "$a" a.disk
plug "$c" b.old
plug "$b" b.disk
start_whole
put 5
[ "$(cksum b.old)" = "$before" ]

# A disk is missing, and comes back under another name.
plug "$b" c.disk
plug "$c" c.disk
dmioctl start m
put 5
dmioctl start m
plug "$c" b.disk
dmioctl -m m wait --timeout 120
[ "$(status m '.legs[1].spec | sub(",.*"; "")')" = "$c" ]
put 5
plug "$c" c.disk
plug "$b" b.disk

# A disk that was replaced is not called a leg, although the new one has its name and number.
start_whole
dmioctl -m m fail "$b"
plug "$b" blank
dmioctl -m m replace "$b" "$c"
dmioctl -m m wait --timeout 120
put 6
plug "$b" c.disk
plug "$c" b.disk
start_whole
put 7
exits 0 '^leg: +1, removed$' examine "$c"

# Split brain, and what its message advises.
plug "$c" blank
plug "$b" blank
dmioctl start m
put 8
plug "$a" c.disk
elsewhere import "$a"
bounded nbdcopy --flush <(head -c 4096 /dev/urandom) "$(elsewhere uri m)"
elsewhere destroy m
plug "$b" c.disk
plug "$a" a.disk
exits 1 'split brain.*dmioctl import' start m
dmioctl destroy m
dmioctl import "$a"
has_it
refused 'overwrite' -m m add "$b"
dmioctl -m m add --overwrite "$b"
dmioctl -m m wait --timeout 120
