#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A place that answers questions, but takes no changes, holds up nothing, though nobody knows yet that it
# hangs: neither a command that changes its sidecars, nor a start (P2).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires_python_nbd
set -x

# begin NAME LEG
begin ()
{
  name=$1
  dmioctl create "$name" --size 4M "$2,timeout=2" "$name.img"
  restart_with "$name" timeout=2
  uri=$(dmioctl uri "$name")
  dmioctl -m "$name" wait
}

goes_on ()
{
  client "write 0 4096 $(( ++byte ))" flush
  go_on
  dmioctl -m "$name" wait
  client "read 0 4096 $byte"
  dmioctl -m "$name" scrub start --wait | grep 'no difference'
}

make_frozen_leg 4M
byte=0
begin sums "$leg"
truncate -s 16M "$leg" sums.img
hang
dmioctl -m sums grow || [ $? -eq 1 ]
goes_on
dmioctl stop sums

# A disk whose reads end, while its writes do not; and a file on such a disk.
for kind in disk file; do
  truncate -s 96M frozen/$kind
  attach frozen/$kind
  place=$loop
  if [ $kind = file ]; then
    mkfs.ext4 -q "$loop"
    mkdir above
    at_exit "umount -l $tmp/above 2> /dev/null"
    mount "$loop" above
    place=$tmp/above/b.img
  fi
  begin $kind "$place"
  dmioctl stop $kind
  sync -f "$place"
  hang
  [ $kind = disk ] || chmod g+r "$place" # so that a flush has something to write
  dmioctl start $kind
  goes_on
  dmioctl stop $kind
done
