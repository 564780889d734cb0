#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The label of a disk (L10): others see it, and nothing of what was there before; it outlives damage to either copy; it
# keeps the state of a scrub; and each whole disk gets one, wherever the log is.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
requires wipefs util-linux
requires sfdisk fdisk
set -x

new_disks a b
create_on a b
for disk in a b; do
  has_table $disk gpt
  sfdisk --verify "${dev[$disk]}" 2>&1 | tee verified.text
  ! grep -Ei 'corrupt|mismatch|not on the end' verified.text || die "the partition table of $disk is wrong"
  [ "$(sfdisk --json "${dev[$disk]}" | jq -r '.partitiontable.partitions[] | "\(.start) \(.type)"')" = \
    '2048 6D7A1B0E-52C4-4F0B-9A63-D310D310D310' ]
done
labels="$(label_of a) $(label_of b)"

are_labels_whole ()
{
  [ "$(label_of a) $(label_of b)" = "$labels" ]
}

# A scrub repairs each part, also without --repair, and says which.
last=$(( $(stat -c %s a.disk) / 512 - 1 ))
for damage in '0 first copy' '2048 second copy' "$last at its end"; do
  zero_sectors a "${damage%% *}" 1
  zero_sectors b "${damage%% *}" 1
  dmioctl scrub start --wait
  are_labels_whole
  has_told label-repaired "${dev[a]} .*${damage#* }"
  has_told label-repaired "${dev[b]} .*${damage#* }"
done
is_whole

# A disk that is refused loses its new label, and nothing else is said of it.
new_disks named refused
blank=$(label_of refused)
dmioctl add "${dev[named]},name=taken"
exits 1 taken add "${dev[refused]},name=taken"
[ "$(label_of refused)" = "$blank" ]
! grep 'keeps the label' "$DMIO_ROOT/var/lib/dmio/m.messages" || die "a good disk is called broken"
dmioctl remove taken

# The last scrub, and one that is paused, outlive the server.
dmioctl scrub start --rate 64K
dmioctl scrub pause
before=$(status m '.scrub | [.state, .rate_limit, .now.began, .last.began, .last.ended] | @csv')
[[ $before == '"paused",65536,"'*'","'*'","'*'"' ]]
dmioctl stop
dmioctl start
shows '.scrub | [.state, .rate_limit, .now.began, .last.began, .last.ended] | @csv' "$before"
dmioctl scrub stop
dmioctl stop

# With only the second copies, the disks are found under new names, and repaired.  A rescue finds where the data begins.
zero_sectors a 0 1
zero_sectors b 0 1
unplug a b
plug b
plug a
seal a b
dmioctl create rescued --from "${dev[a]}" legs/1 legs/2
serves rescued data
size=$(status rescued .size)
dmioctl destroy rescued
are_untouched a b
dmioctl start
is_whole
shows '[.size, .written] | @csv' "$size,0"
serves m data
wait_for are_labels_whole
wait_for has_warned label-repaired label-repaired

# A larger disk has a signature at its end, which the volume does not reach: that of a member of md, in format 0.90.
make_regions 128M old.disk
printf '\374\116\053\251\0\0\0\0\132' | dd of=old.disk bs=64K seek=2047 conv=notrunc status=none
printf '\0\200' | dd of=old.disk bs=1 seek=$(( (2047 << 16) + 32 )) conv=notrunc status=none
plug old
blkid -p "${dev[old]}" | grep linux_raid_member
exits 0 'overwriting a member of a RAID' replace --overwrite "${dev[b]}" "${dev[old]}"
is_whole
has_table old gpt
[ "$(wipefs --noheadings --output TYPE "${dev[old]}" | sort -u | xargs)" = 'PMBR gpt' ]
disks_hold data a old

# With the log elsewhere.
start_over
new_disks a b log
dmioctl create m --log legs/log --log "${dev[log]}" "${dev[a]}" "${dev[b]}"
write_new data
is_whole
copies=$(status m .log.copies)
dmioctl stop
unplug a b log
for disk in log b a; do
  plug $disk
  has_table $disk gpt
done
dmioctl start
is_whole
shows '[.in_sync, .log.copies, .written, all(.legs[]; .labelled)] | @csv' "2,$copies,0,true"
serves m data
disks_hold data a b
dmioctl stop

# A label that cannot be written again is a warning, until it can.
[ -z "$DMIO_SHORT" ] || exit 0
start_over
mkdir full
mount -t tmpfs -o size=100M dmio-test full
at_exit "umount -l $tmp/full"
fallocate -l "$disk_size" full/a.disk
ln -s full/a.disk a.disk
plug a
new_disks b
create_on a b
dmioctl stop
fallocate -l "$disk_size" a.disk
fallocate --punch-hole -l 4096 a.disk
blockdev --flushbufs "${dev[a]}"
! cat /dev/zero > full/rest || die "the file system is not full"
dmioctl start
wait_for has_causes label-damaged
wait_for has_warned label-damaged
dmioctl -m m metrics | grep '^dmio_problem{cause="label-damaged",severity="warning"'
serves m data
rm full/rest
dmioctl scrub start --wait
is_whole
dmioctl stop
