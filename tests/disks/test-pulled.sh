#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A disk that is pulled is closed, shown as removed, and told of once (H4).  It is found again under any name, and gets
# only what it has missed.  One that has been given to something else meanwhile is left alone (L8).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
requires mkfs.ext4 e2fsprogs
requires sfdisk fdisk
set -x

new_disks a b
ln -s "${dev[b]}" by-id
dmioctl create m "${dev[a]}" "$tmp/by-id"
write_new data
is_whole

# It stays away for several rounds of retries.
pull_idle b
rm by-id
wait_for has_causes leg-not-in-sync log-copy-unused
shows '.legs[1] | [.state, .stuck, (.reason | test("removed"))] | @csv' '"failed",false,true'
write_new data
[ -n "$DMIO_SHORT" ] || sleep 25
has_warned leg-failed
has_told leg-failed 'disk has been removed'

plug b
ln -s "${dev[b]}" by-id
is_whole
shows '[.written, .compared <= 2097152, .log.copies, .integrity.copies] | @csv' 1048576,true,2,2
has_told leg-in-sync
has_warned leg-failed
disks_hold data a b

# The other one, and a stranger has its name.  The next start warns of nothing.
name=${dev[a]}
pull a
new_stranger stranger
seal stranger
plug stranger "$name"
write_new data
plug a
is_whole
disks_hold data a b
dmioctl stop
dmioctl start
is_whole
has_warned ''
serves m data
are_untouched stranger

# A file system on the disk, on its partition, or on a new one.  Each leaves a copy of the label.
[ -z "$DMIO_SHORT" ] || exit 0
pull b
cp --sparse=always b.disk b.leg
for use in whole partition new-partition; do
  cp --sparse=always b.leg b.disk
  [ $use != new-partition ] || printf 'label: dos\n,\n' | sfdisk --quiet --wipe never b.disk
  offset=1048576
  [ $use != whole ] || offset=0
  mkfs.ext4 -qF -E nodiscard,offset=$offset b.disk 90M
  seal b
  plug b
  wait_for has_told leg-stuck "${dev[b]} was leg 1, but has got a (file system|partition table)"
  are_untouched b
  dmioctl stop
  dmioctl start
  serves m data
  sleep 3
  shows .in_sync 1
  are_untouched b
  unplug b
done
dmioctl stop
