#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl scrub finds what a disk has changed below the page cache, which still has what was written.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"

# What is written to the files of legs here stands for rot, which leaves no trace in their times.
export DMIO_IGNORE_EDITS=yes
requires mkfs.ext4 e2fsprogs
requires nbdcopy libnbd-bin
is_root || skip "only root can mount a file system"
set -x

truncate -s 64M disk.img
mkfs.ext4 -q disk.img
mkdir disk
# shellcheck disable=SC2016
at_exit 'umount "$tmp/disk"'
mount -o loop disk.img disk

make_regions 8M a.img disk/b.img
start_mirror a.img disk/b.img init=clean
random_file random 8M
printf 'the only text' | dd of=random bs=1 seek=5000000 conv=notrunc status=none
bounded nbdcopy --flush --request-size=1048576 random "$uri" # so the cache has large parts
sync -f disk
at=$(grep -abo 'the only text' disk.img | cut -d : -f 1)
printf 'X' | dd of=disk.img bs=1 seek="$at" conv=notrunc status=none
cmp a.img disk/b.img || true    # the cache still has what was written, if there is memory

dmioctl scrub start
is_over ()
{
  dmioctl scrub status --json | jq -e '.now == null'
}
wait_for is_over
dmioctl scrub status | grep -x "offset $(( 5000000 / 4096 * 4096 )), 4096 bytes: regions 0, 1 differ"
! same a.img disk/b.img || die "the disk has nothing wrong"
stop_server
