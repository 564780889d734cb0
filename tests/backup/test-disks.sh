#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# B2: dmioctl is killed before each of its flushes and renames in turn.  A label that says "whole" is
# right; and where files can be cloned, it always says so.  Elsewhere the last image is restored (B7).
# Also disks, and a full file system.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
is_root || skip "loop devices need root"
requires mkfs.btrfs btrfs-progs
requires mkfs.ext4 e2fsprogs
requires strace strace
set -x

disk='' cloning=''
make_regions 128M cloning.disk
make_regions 9M disk
mkfs.btrfs -q cloning.disk
new_disk cloning cloning.disk
new_disk disk disk
mkdir clones plain
mount "$cloning" clones || skip "this machine cannot mount btrfs"
at_exit "umount $(printf %q "$tmp/clones")"
mount -t tmpfs -o size=5M tmpfs plain
at_exit "umount $(printf %q "$tmp/plain")"
dmioctl create m --size 8M legs/a legs/b

exits 1 'mounted|in use|busy' backup --overwrite "$cloning"
mkfs.ext4 -q "$disk"
exits 1 'holds a file system' backup "$disk"
dmioctl backup --overwrite "$disk"

# kill_at_each CALL TARGET: sets kills, and broken to how many of them have left no whole image.
byte=0
kill_at_each ()
{
  local result
  for (( kills = 0, broken = 0; kills < 30; kills++ )); do
    dmioctl backup "$2"
    cmp -n 8M legs/a "$2"
    cp legs/a last
    byte=$((byte + 1))
    change "write -P $byte 0 64k" "write -P $byte 5M 64k"
    result=0
    ASAN_OPTIONS=detect_leaks=0 bounded strace -f -o /dev/null -e "trace=$1" \
      -e "inject=$1:signal=KILL:when=$((kills + 1))" "${no_aslr[@]}" "$DMIOCTL" backup "$2" || result=$?
    [ $result -ne 0 ] || return 0
    [ $result -eq 137 ]
    dmioctl examine "$2" > label.text
    if grep 'image: *whole' label.text; then
      cmp -n 8M last "$2" || cmp -n 8M legs/a "$2"
    else
      grep 'has not ended' label.text
      dmioctl create last --from "$2" restored
      cmp last restored
      dmioctl destroy --data --yes last
      broken=$((broken + 1))
    fi
    change "write -P $((byte - 1)) 0 64k"
  done
  die "no backup has ended"
}

for call in fdatasync fsync /^rename; do
  kill_at_each $call clones/image
  (( kills >= 2 && broken == 0 ))
done
[ "$(echo clones/*)" = 'clones/image clones/image.dmbackup' ]
for target in plain/image "$disk"; do
  kill_at_each fdatasync "$target"
  (( broken >= 2 ))
done

# An edit during a backup is noticed, also if the clone has taken it along.
for target in clones/image "$disk"; do
  byte=$((byte + 1))
  change "write -P $byte 0 4k"
  exits 1 'during the backup' backup "$target" \
    --exec "echo junk | dd of=$target bs=1 seek=3000000 conv=notrunc,fsync"
  exits 1 'changed by somebody else' backup "$target"
  dmioctl backup --overwrite "$target"
  cmp -n 8M legs/a "$target"
done

# failing CALL ARGUMENT...: dmioctl, for which that system call fails.  What it says is in said.text.
failing ()
{
  ASAN_OPTIONS=detect_leaks=0 bounded strace -f -o /dev/null -e "trace=$1" -e "inject=$1:error=EPERM" \
    "${no_aslr[@]}" "$DMIOCTL" "${@:2}" > said.text 2>&1
}

# The same without inotify.
for call in inotify_init1 inotify_add_watch; do
  failing $call backup "$disk" --exec "echo junk | dd of=$disk bs=1 seek=3000000 conv=notrunc,fsync" &&
    die "the edit is not noticed"
  grep 'during the backup' said.text
  failing $call backup --overwrite "$disk"
  grep 'cannot be watched' said.text
  cmp -n 8M legs/a "$disk"
done

# A label that cannot be removed is named.
dmioctl backup clones/taken
chattr +i clones/taken.dmbackup
exits 0 '^dmioctl: .*taken.dmbackup: .* cannot be removed' \
  create other --size 8M --overwrite clones/taken clones/b
dmioctl destroy other

# A disk with a backup becomes a leg only on the user's word.
large=''
make_regions 256M large.disk
new_disk large large.disk
dmioctl backup "$large"
exits 1 'backup of mirror' add "$large"
dmioctl add --overwrite "$large"
dmioctl wait
dmioctl fail 2
dmioctl add 2
dmioctl remove 2

# What does not fit the spool is copied ahead of the instant.
change 'write -P 200 0 8M'
TMPDIR=$tmp/plain sends 8192 clones/image
cmp legs/a clones/image
exits 1 'No space left' backup plain/image
mount -o remount,size=9M plain
dmioctl backup plain/image
cmp legs/a plain/image

# A disk that has got another use still has the label at its end.
mkfs.ext4 -q -F -E nodiscard "$disk" 4M
exits 1 'changed by somebody else' backup "$disk"
dmioctl backup --overwrite "$disk"
dmioctl import "$disk" new
dmioctl stop new
dmioctl start new
serves new legs/a
dmioctl stop new
dmioctl stop m
