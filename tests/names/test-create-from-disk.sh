#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl create --from DISK takes bad blocks from the other disks, also if a sample of the start
# finds them.  But an older disk, or a clone, gives its own data (L9).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
is_root || skip "loop devices need root"
requires losetup
requires_python_nbd
set -x

# put DISK FILE: the start of the volume on that disk becomes FILE.
put ()
{
  dd "if=$2" "of=$1" bs=64K "seek=$offset" oflag=seek_bytes conv=notrunc,fsync status=none
}

# gives DISK FILE
gives ()
{
  dmioctl create n --from "$1" legs/n
  dmioctl destroy n
  cmp legs/n "$2"
  rm legs/n*
}

a='' b='' clone=''
make_regions 80M a.disk b.disk
new_disk a a.disk
new_disk b b.disk
random_file image 1M
random_file rot 8K
dmioctl create m --size 1M --from image "$a" "$b"
dmioctl stop m
offset=$(dmioctl examine --json "$a" | jq .leg.data_offset)
cp --sparse=always a.disk clone.disk

put "$a" rot
gives "$a" image
put "$a" image

# The mirror goes on, and an image of the first disk is beside it.
dmioctl start m
uri=$(dmioctl uri m) client "write 0 8192 7" flush
dmioctl stop m
new_disk clone clone.disk
gives "$clone" image

# The image is in the place of that disk.
losetup -d "$clone"
dd if=clone.disk "of=$a" bs=1M conv=fsync status=none
gives "$a" image

# A disk that has missed a write.
dmioctl start m
dmioctl -m m add "$a"
dmioctl -m m wait --timeout 120
dmioctl -m m fail 0
uri=$(dmioctl uri m) client "write 0 8192 8" flush
dmioctl stop m
dmioctl create n --from "$a" legs/n
uri=$(dmioctl uri n) client "read 0 8192 7"
dmioctl stop n
