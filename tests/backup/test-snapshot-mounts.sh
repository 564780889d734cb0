#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# B6: the file system of a folder of snapshots goes away and comes back.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
is_root || skip "loop devices need root"
requires mkfs.ext4 e2fsprogs
requires xfs_io xfsprogs
set -x

disk=''
make_regions 64M usb.disk
mkfs.ext4 -q usb.disk
new_disk disk usb.disk
mkdir usb
mount "$disk" usb || skip "this machine cannot mount ext4"
at_exit "umount -l $(printf %q "$tmp/usb")"

# The legs on this server have no folders.  Reads past the first 2 MiB wait while the file "gate" exists.
mkdir far
make_regions 4M far/b
start_nbdkit eval open="echo $tmp/far/\$3" get_size='echo 4M' flush=: \
  pwrite="dd of=\$2 seek=\$4 bs=1M oflag=seek_bytes conv=notrunc status=none" \
  pread="while [ \$4 -ge 2097152 ] && [ -e $tmp/gate ]; do touch $tmp/waiting; sleep 0.1; done
         dd if=\$2 skip=\$4 count=\$3 bs=1M iflag=skip_bytes,count_bytes status=none"

# The only copy of the log is not made again in the bare mount point.
dmioctl create m --size 4M usb/only "${uri/\?/b?}"
dmioctl wait
umount -l usb
wait_for grep 'log copy.*while it was in use' "$DMIO_ROOT/var/lib/dmio/m.messages"
change 'write -P 6 0 64k'
sleep 3 # until the checksums have been looked for, too
change 'write -P 7 0 64k'
[ -z "$(ls usb)" ]
mount "$disk" usb
dmioctl wait
dmioctl restart
change 'read -P 7 0 64k'
change 'write -z 0 64k'
dmioctl destroy --yes m
rm usb/only*

# A folder that is away does not pass for an empty one.  The other leg is a disk, which has a copy
# of the log but no folder.
mkdir usb/legs
second=''
make_regions 160M second.disk
new_disk second second.disk
dmioctl create m --size 4M usb/legs/leg "$second"
change 'write -P 1 0 64k'
dmioctl snapshot create kept
dmioctl snapshot create deleted
umount -l usb
exits 0 'removed later' snapshot delete deleted
exits 1 "no other place has a copy of snapshot 'kept'" remove 0
mount "$disk" usb
dmioctl restart
dmioctl wait
snapshots_are 'kept whole 1'
[ -z "$(find usb -name 'deleted.*')" ]

# Nor does a replace drop the leg of that folder before its snapshot has followed.
is_held_up ()
{
  [[ $(dmioctl status) == *"$1"* ]]
}

has_two_legs ()
{
  [ "$(status m '.legs | length')" -eq 2 ]
}

cp usb/legs/leg instant
change 'write -P 2 0 64k'
umount -l usb
dmioctl replace --create 0 new
wait_for is_held_up "no other place has a copy of snapshot 'kept'"
mount "$disk" usb
dmioctl snapshot list
wait_for has_two_legs
same instant new.dmpoints/kept.*.img

# A leg that is away may also have all that is right of a block.
dmioctl add --create usb/legs/other
dmioctl wait
scribble new.dmpoints/kept.*.img 0
dmioctl fail usb/legs/other
umount -l usb
dmioctl scrub m --wait || snapshots_are 'kept damaged 1'
exits 1 'may lack blocks' remove "$tmp/usb/legs/other"
mount "$disk" usb
dmioctl snapshot list
wait_for dmioctl remove usb/legs/other
wait_for snapshots_are 'kept whole 1'
same instant new.dmpoints/kept.*.img

# A new copy gets a wrong extent as it is.  While that copy is away, the snapshot stays damaged.
scribble new.dmpoints/kept.*.img 0
dmioctl add --create usb/legs/third
wait_for snapshots_are 'kept damaged 2'
same {new,usb/legs/third}.dmpoints/kept.*.img
dmioctl fail usb/legs/third
umount -l usb
cp instant new.dmpoints/kept.*.img
exits 2 'no difference' scrub m --wait
snapshots_are 'kept damaged 1'
mount "$disk" usb
dmioctl add usb/legs/third
wait_for snapshots_are 'kept whole 2'
same instant usb/legs/third.dmpoints/kept.*.img
dmioctl destroy --yes m

# The disk loses the first half of an image, and returns with the same device number.
dmioctl create m "${uri/\?/b?},timeout=$patience"
change 'write -P 2 0 4M'
dmioctl wait
touch gate
exits 1 'cannot be made' snapshot create --dir usb lost &
maker=$!
wait_for test -e waiting
xfs_io -x -c shutdown usb
umount -l usb
mount "$disk" usb
rm gate
wait "$maker"
snapshots_are 'lost incomplete 0'

# The server has let go of the dead file system.
wait_for umount usb
mount "$disk" usb
dmioctl snapshot create first
mkdir other
dmioctl snapshot create --dir other again
snapshot_is again far/b

# The source of a new copy drops out.  What has been copied is kept, since that disk may be dead, and
# the rest follows when it is back.  The copy stops at the gate, since it needs the volume for
# a block that has rotted.
cp far/b instant
change 'write -P 3 3M 1M'
scribble usb/*/again.*.img 2097152
rm waiting
touch gate
image=$(echo other/*/again.*.img)
rm "$image" "$image.dmbackup"
dmioctl snapshot list
wait_for test -e waiting
xfs_io -x -c shutdown usb
rm gate
wait_for test -e "$image.dmbackup"
cmp -n 2097152 instant "$image"
[[ $(dmioctl snapshot list) == *damaged* ]]
wait_for umount usb
mount "$disk" usb
wait_for snapshots_are 'lost incomplete 0 first whole 2 again whole 2'
same instant "$image"

# A scrub that has mended a copy and is stopped does not keep its file system busy.
dmioctl snapshot delete first
scribble usb/*/again.*.img 0
dmioctl scrub start --repair --rate 1M
wait_for cmp -n 4096 instant usb/*/again.*.img
dmioctl scrub stop || [ "$(dmioctl status --json | jq -r .scrub.state)" != running ]
wait_for umount usb
mount "$disk" usb
dmioctl stop
stop_server
