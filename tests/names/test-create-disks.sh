#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl create, examine and import on whole disks, which are loop devices; and a create that is
# interrupted, or runs out of space.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
is_root || skip "loop devices need root"
requires losetup mount
requires mkfs.ext4 e2fsprogs
requires blkid util-linux
set -x

a='' b='' again=''
make_regions 200M a.disk b.disk
new_disk a a.disk
new_disk b b.disk
truncate -s 16M image
mkfs.ext4 -q image

mkfs.ext4 -q "$b"
refused 'holds a file system \(ext4' create m "$a" "$b"
mkdir mnt
mount "$b" mnt || skip "this machine cannot mount"
at_exit "umount $(printf %q "$tmp/mnt") 2> /dev/null"
refused 'mounted|in use|busy' create m --overwrite "$a" "$b"
umount mnt
refused 'too small' create m --overwrite --size 200M "$a" "$b"
blkid -p "$b" | grep ext4
holds "$a" 0 4194304 0

# Nothing recognises a file system on a leg, and the data is where examine says.
dmioctl create m --overwrite --from image "$a" "$b" legs/c
dmioctl wait --timeout 120
[ "$(status m '[.in_sync, .log.copies, .integrity.copies] | @csv')" = 3,3,3 ]
! dmioctl status | grep unlabelled || die "a leg has no label"
[ "$(status m .size)" -eq "$(stat -c %s legs/c)" ]
dmioctl destroy m
! blkid -p "$b" | grep ext4 || die "a leg can be mounted"
cmp -n 16M -i "0:$(dmioctl examine --json "$b" | jq .leg.data_offset)" image "$b"
exits 0 '^leg: +1, in sync$' examine "$b"
exits 0 '^name: m$' log "$b"
refused 'label of a mirror' create n "$a" "$b"
refused 'is the image' create n --overwrite --from "$b" "$a" "$b"
dmioctl create n --from "$b" legs/n1 legs/n2
cmp legs/n1 legs/c
dmioctl destroy n
rm legs/n[12]*

# A disk has another name by now.
new_disk again b.disk
losetup -d "$b"
dmioctl import "$a"
dmioctl wait --timeout 120
dmioctl stop
dmioctl start
[ "$(status m .in_sync)" -eq 3 ]
serves m image
dmioctl destroy m

# A new mirror on the same disks shows nothing of the old one.
dmioctl create n --overwrite --size 32M "$a" "$again"
dmioctl stop
dmioctl start
[ "$(status n '[.size, .in_sync] | @csv')" = 33554432,2 ]
truncate -s 32M zeroes
serves n zeroes
dmioctl destroy n

# Out of space: the disk is left empty, too.
mount -t tmpfs -o size=8M none mnt
random_file big 16777216
exits 1 'No space left' create full --overwrite --from big "$a" mnt/c
[ -z "$(ls -A mnt)" ]
holds "$a" 0 209715200 0

# A signal while the image is copied.
start_nbdkit -r --filter=log --filter=delay file big rdelay=200ms logfile="$tmp/reads.text"
"${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" create cut --from "$uri" "$a" legs/d 2> cut.text &
pid=$!
wait_for grep -s 'Read.*offset=0x800000' reads.text
kill "$pid"
! wait "$pid" || die "it has gone on"
grep interrupted cut.text
[ -z "$(find -H legs/d* "$DMIO_ROOT"/* ! -type d 2> /dev/null)" ]
holds "$a" 0 209715200 0
stop_server
