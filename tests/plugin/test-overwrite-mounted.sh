#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A file that is mounted, or behind a loop device in use, becomes neither a leg nor a log, under
# any name, and whatever the user says.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
is_root || skip "only root can mount"
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"
requires mkfs.ext4 e2fsprogs
requires setpriv util-linux
set -x

refuses ()
{
  if dmioctl "${@:2}" 2> error; then die "it was not refused"; fi
  grep -E -- "$1" error
}

# The file system begins at 4 MiB.
make_regions 12M fs.img
ln fs.img link.img
random_file a.img 4M
attach fs.img --offset 4M
mkfs.ext4 -q "$loop"
mkdir mnt
mount "$loop" mnt || skip "cannot mount"
at_exit "umount $tmp/mnt 2> /dev/null"

mounted="is mounted on $tmp/mnt"
refused_mirror "$mounted" a.img fs.img init=sync
refused_mirror "$mounted" link.img a.img init=sync
refused_mirror "$mounted" a.img log=fs.img init=clean

# Also for a server that may not open the loop device.
chmod 777 "$tmp"
chmod 666 a.img fs.img
launcher=(setpriv --reuid 65534 --regid 65534 --clear-groups)
refused_mirror "$mounted" a.img link.img init=sync
launcher=()

start_mirror a.img init=clean
refuses "$mounted" add link.img
refuses "$mounted" replace --overwrite 0 fs.img
refuses "$mounted" log add --overwrite fs.img

# Its other sectors are free.
dmioctl add fs.img,count=8192
wait_in_sync 120
dmioctl remove fs.img,count=8192

umount mnt
exec 8<> "$loop"
refuses "behind the loop device $loop, which is in use" add fs.img
exec 8>&-

# A loop device that nobody uses is only named.
dmioctl add fs.img 2> said
grep "overwriting the data of the loop device $loop" said
wait_in_sync 120

# A leg that is looked into while it is failed.
dmioctl fail fs.img
exec 8<> "$loop"
refuses 'in use' add fs.img
exec 8>&-
dmioctl add fs.img
stop_server
