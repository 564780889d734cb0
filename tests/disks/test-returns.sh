#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Disks that return as something else than they were: too short, with a file system, or in another enclosure.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
requires mkfs.ext4 e2fsprogs
set -x

new_disks a b
dmioctl create m --no-integrity "${dev[a]}" "${dev[b]}"
random_file data "$(status m .size)"
bounded nbdcopy --flush data "$(dmioctl uri m)"
is_whole
dmioctl stop

# Under a new name it is still the disk of a mirror that is known.
unplug a
plug a
exits 1 "belongs to mirror 'm'" import "${dev[a]}" other

# The end of its partition table does not go into the data.
device=${dev[a]}
unplug a
losetup --sizelimit $(( (90 << 20) + 65536 )) "$device" a.disk
dev[a]=$device
exits 1 'smaller than its volume' label repair "$device"
exits 0 'smaller than it was' start
dmioctl scrub start
dmioctl stop
unplug a
plug a
disks_hold data a

# After a repair over something else, all of the leg is compared.
mkfs.ext4 -qF -b 4096 -g 22000 -O ^has_journal,^resize_inode -E nodiscard "${dev[a]}"
! disks_hold data a || die "mkfs has missed the data"
exits 1 'holds a file system.*--overwrite' label repair "${dev[a]}"
dmioctl label repair --overwrite "${dev[a]}"
if [ -z "$DMIO_SHORT" ]; then
  unplug b
  exits 1 'has not started' start
  plug b
fi
dmioctl start
dmioctl wait --timeout "$patience"
dmioctl stop
disks_hold data a b
unplug b
dmioctl start
plug b
is_whole

# The last disk in sync, which has the only log, is taken back at the user's word.
pull a
write_new data
pull b
mv b.disk c.disk
plug c
dmioctl add "${dev[c]}"
wait_for has_causes leg-not-in-sync log-copy-unused
serves m data
uri=$(dmioctl uri m) client "flush EIO" flush
write_new data
plug a
is_whole
dmioctl stop
disks_hold data a c

[ -z "$DMIO_SHORT" ] || exit 0

# The last one is not taken back if something else has written to it meanwhile.
dmioctl start
is_whole
pull a
write_new data
pull c
mkfs.ext4 -qF -E nodiscard c.disk
plug c
dmioctl label repair --overwrite "${dev[c]}"
wait_for has_told leg-stuck 'has been written by another program'
dmioctl stop
start_over
new_disks a c
create_on a c
dmioctl stop

# Both go at once, just after a write, and either is enough.
for disk in a b; do
  start_over
  new_disks a b
  create_on a b
  write_new data
  signal_server STOP m            # else it may drop the first while the second still works
  pull_disk "${dev[a]}" "${dev[b]}"
  signal_server CONT m
  unplug a b
  plug $disk
  wait_for has_causes leg-not-in-sync log-copy-unused
  serves m data
  dmioctl stop
done

# A copy of the log that was removed stays so, although the configuration names it.
start_over
new_disks a b l
dmioctl create m --log "${dev[l]}" "${dev[a]}" "${dev[b]}"
write_new data
dmioctl log remove "${dev[l]}"
dmioctl stop
seal l
dmioctl start
is_whole
dmioctl stop
are_untouched l

# One that is away at some starts is missed, and taken back.
dmioctl start
dmioctl log add --overwrite "${dev[l]}"
for _ in 1 2; do
  dmioctl stop
  [ -z "${dev[l]:-}" ] || unplug l
  dmioctl start
  has_causes log-copy-unused
done
plug l
is_whole
dmioctl log remove "${dev[l]}"
dmioctl stop

# Clones that have been served as a mirror of their own are not this one, nor is it theirs.
copy_disk a c
copy_disk b d
plug c
plug d
dmioctl import "${dev[c]}" n
write_new other n
dmioctl start m
write_new data
dmioctl stop m
seal a b
dmioctl -m n fail 0
exits 1 'copy of this mirror.*--overwrite' -m n replace 0 "${dev[a]}"
exits 1 'copy of this mirror.*--overwrite' -m n add "${dev[b]}"
dmioctl stop n
are_untouched a b
first=${dev[a]} second=${dev[b]}
unplug a b c d
plug c "$first"
plug d "$second"
seal c d
exits 1 'has not started' start m
are_untouched c d
plug a
plug b
dmioctl start m
serves m data

# A failed disk that has got a file system keeps it, and a larger one under its name becomes its leg.
start_over
new_disks a b c
create_on a b c
dmioctl fail 2
mkfs.ext4 -qF -E nodiscard "${dev[c]}"
seal c
dmioctl remove 2
are_untouched c
device=${dev[a]}
pull a
make_regions 200M large.disk
plug large "$device"
dmioctl add --full 0
is_whole
shows '[.legs[].number] | sort | @csv' 0,1
dmioctl stop
disks_hold data b large

# A disk for the log is found under a new name, and is left alone once it has a file system; so is a spare.
start_over
new_disks l s
dmioctl create m --size 4M --log "${dev[l]}" legs/a legs/b
dmioctl spare add "${dev[s]}"
dmioctl stop
unplug l
plug l
dmioctl start
dmioctl log add "$tmp/legs/log"
dmioctl stop
for disk in l s; do
  mkfs.ext4 -qF -E nodiscard "${dev[$disk]}"
done
seal l s
dmioctl start
wait_for has_causes log-copy-unused spare-unusable
dmioctl stop
are_untouched l s

# One disk with larger sectors is left out.  Disks that were served elsewhere do not return to the old server.
start_over
new_disks a b
create_on a b
dmioctl stop
unplug a
sector_size[a]=4096
plug a
exits 0 'has sectors of 4096 bytes now' start
uri=$(dmioctl uri m) client "write 512 512 1" flush
pull a
pull b
server=$(< "$DMIO_ROOT/run/dmio/m/pid")
kill -STOP "$server"
plug b
DMIO_ROOT=$tmp/other-host dmioctl import "${dev[b]}"
DMIO_ROOT=$tmp/other-host write_new data
DMIO_ROOT=$tmp/other-host dmioctl destroy m
kill -CONT "$server"
wait_for grep 'has been served on host' "$DMIO_ROOT/var/lib/dmio/m.messages"
dmioctl stop
dmioctl start
serves m data
dmioctl stop

# An image that leaves no room to grow fits all the same.
start_over
new_disks a b
random_file image $(( 1 << 20 ))
truncate -s 21M image
dmioctl create m --from image "${dev[a]}" "${dev[b]}"
serves m image
dmioctl stop

# A disk with other partitions is not ours, although its table has our id; with another id alone it is.
requires sfdisk fdisk
start_over
new_disks a b
create_on a b
dmioctl fail 1
dmioctl stop
dmioctl start
dmioctl add 1
is_whole
dmioctl stop
sfdisk -q --no-reread --no-tell-kernel --disk-id "${dev[a]}" 11111111-2222-3333-4444-555555555555
sfdisk -q --no-reread --no-tell-kernel --part-type "${dev[b]}" 1 0fc63daf-8483-4772-8e79-3d69d8477de4
seal b
exits 0 'has got a partition table' start
serves m data
dmioctl stop
are_untouched b
exits 1 'was a disk of a mirror' examine "${dev[b]}"

# The only current disk is in another enclosure: the stale one is not served, and the advice works.
start_over
new_disks a b
create_on a b
pull b
write_new data
dmioctl stop
unplug a
mv a.disk c.disk
plug c
plug b
exits 1 "later writes.*import ${dev[c]}" start
dmioctl destroy m
exits 1 "later writes.*import ${dev[c]}" import "${dev[b]}"
dmioctl import "${dev[c]}"
serves m data
dmioctl destroy m

# A leg is copied onto the other.
dmioctl create m --overwrite --from "${dev[c]}" "${dev[b]}" legs/a
serves m data
dmioctl stop

# One clone is served by itself: the other disk of the original is not its missing leg.
start_over
new_disks a b
create_on a b
dmioctl stop
copy_disk a c
plug c
seal a b
dmioctl import "${dev[c]}" trial
write_new trial-data trial
exits 1 'copy of this mirror.*--overwrite' -m trial add "${dev[b]}"
dmioctl stop trial
are_untouched a b

# A damaged leg is not copied onto the one that is right.
dmioctl destroy m
dd if=/dev/urandom "of=${dev[a]}" bs=4k count=1 oflag=direct,seek_bytes status=none \
  seek="$(dmioctl examine --json "${dev[a]}" | jq .leg.data_offset)"
seal b
exits 1 'is damaged.*would be overwritten' create n --overwrite --from "${dev[a]}" "${dev[b]}" legs/n
are_untouched b

# Clones of the legs do not get the log of a mirror that is known.
start_over
new_disks a b l
dmioctl create m --log "${dev[l]}" "${dev[a]}" "${dev[b]}"
is_whole
dmioctl stop
copy_disk a c
unplug a b
plug c
seal l
exits 1 "would use the log of mirror 'm'" import "${dev[c]}" trial
are_untouched l

# A former log disk that has got a file system is a stranger.
plug a
plug b
unplug c
dmioctl start m
dmioctl -m m log remove "${dev[l]}"
mkfs.ext4 -qF -E nodiscard "${dev[l]}"
seal l
exits 1 'file system.*--overwrite' -m m log add "${dev[l]}"
are_untouched l
dmioctl stop m

# A disk that is late, and whose name another leg has got, is not called stuck.
name=${dev[a]}
unplug a b
plug b "$name"
dmioctl start m
shows .health.level warning
plug a
is_whole
dmioctl stop m

# The only current disk has got a file system: the refusal names the way out.
dmioctl start m
pull b
write_new data
dmioctl stop m
plug b
mkfs.ext4 -qF -E nodiscard "${dev[a]}"
exits 1 "label repair --overwrite ${dev[a]}" start m

# Without its checksums nothing shows what that has overwritten, so the stale disk is kept.
zero_sectors a 81920 71680
dmioctl label repair --overwrite "${dev[a]}"
exits 1 'changed while the mirror was not served.*create --from' start m
