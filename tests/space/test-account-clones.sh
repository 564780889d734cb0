#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The account of room with clones, and with a folder of snapshots that hangs (Q17).

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
is_root || skip "loop devices need root"
requires mkfs.xfs xfsprogs
requires mkfs.ext4 e2fsprogs
requires fuse2fs fuse2fs
set -x

mib='/ 1048576 | floor'

DMIO_SPACE_FS=xfs small n 100
small e 28
for machine in n s w e; do
  boot $machine
done
on one
dmioctl create a --size 8M "$(at n)" "$(at s),witness" "$(at w),witness"
ask a "write 0 $(( 8 << 20 )) 1" flush
for i in 1 2 3; do
  dmioctl snapshot create a@s$i
done
machine_has n "(.points $mib), (.promised $mib)" '0 8'
ask a "write 0 $(( 3 << 20 )) 2" flush
wait_for machine_has n ".points $mib" 3

# Without clones each is a full copy.  Those that have found room are taken back.
exits 1 'too little free space for the snapshots' machine drain "$(at n)" --to "$(at e)"
DMIO_SPACE_FS=xfs small plain 40 -m reflink=0
boot plain
exits 1 'too little free space for the snapshots' machine drain "$(at n)" --to "$(at plain)"
stop_named plain
exits 0 'too little room' -m a replace "$(at n)" "$(at e)"
lacks_room ()
{
  status a '.health.problems[].text' | grep 'cannot be copied.*No space'
}
wait_for lacks_room
wait_for machine_has e .points 0
dmioctl -m a replace --cancel "$(at n)"
dmioctl stop a

folder=n/a/leg.img.dmpoints
truncate -s 16M fuse.fs
mkfs.ext4 -q -O ^has_journal fuse.fs
mv $folder points
mkdir $folder
fuse2fs fuse.fs $folder -f > fuse.log 2>&1 9>&- &
daemon=$!
thaw_commands+=("kill -CONT $daemon 2> /dev/null")
at_exit "umount -l $tmp/$folder"
wait_for mountpoint -q $folder
head -c 2M /dev/urandom > $folder/file
wait_for machine_has n ".points $mib" 2
kill -STOP $daemon
for i in 1 2; do
  machine_has n ".reachable, .hanging, (.points $mib)" 'true 0 2'
done
kill -CONT $daemon
stop_named n s w e
