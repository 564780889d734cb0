#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A file that is mounted, or behind a loop device in use, becomes neither a leg nor a log, under
# any name, and whatever the user says.  Nor is it resynced, or served by a leg server.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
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

#-----------------------------------------------------------------------
# A resync that begins by itself waits until the leg is free

# use FILE: mount it, and write to it.
use ()
{
  attach "$1"
  mount "$loop" mnt
  echo precious-words > mnt/file
  sync -f mnt
}

# is_spared FILE: leg 1, which is that, is not written while it is mounted; and then it is.
is_spared ()
{
  wait_for has_state 1 failed
  logged "region 1 .* is not used while it $mounted"
  status '.legs[1].reason' | grep "$mounted"
  if wait_in_sync 4; then die "it was resynced"; fi
  [ "$(grep -c "$mounted" "$server_log")" -eq 1 ]
  grep -qa precious-words "$1"
  umount mnt
  if [ "$1" != two.img ]; then  # another file with other data is foreign
    wait_for is_foreign
    grep -qa precious-words "$1"
    dmioctl add 1 2> added.text
  fi
  wait_in_sync 120
  same one.img "$1"
}

is_foreign ()
{
  status '.legs[1].reason' | grep 'something else is in its place'
}

make_regions 8M one.img two.img other.img late.img
mkfs.ext4 -q -L volume one.img
ln -s two.img current
start_mirror one.img current init=sync
wait_in_sync 120
stop_server

# At a later start.  What the volume holds, too, is not named.
use two.img
start_mirror one.img current
is_spared two.img
not_logged overwriting
stop_server

# The link leads elsewhere.
mkfs.ext4 -q -L other other.img
use other.img
ln -sfn other.img current
start_mirror one.img current degraded=yes
is_spared other.img
logged "'current': overwriting a file system \(ext4, label 'other'"
stop_server

# A leg that was missing returns.
mkfs.ext4 -q -L late late.img
use late.img
mv other.img gone.img
start_mirror one.img current degraded=yes
mv late.img other.img
logged "'current': is not leg 1 of the mirror but another file"
has_state 1 missing
grep -qa precious-words other.img
umount mnt
dmioctl add 1 2> added.text
wait_in_sync 120
same one.img other.img
stop_server

# The user keeps what it holds.
use other.img
start_mirror one.img current
wait_for has_state 1 failed
dmioctl fail 1
umount mnt
if wait_in_sync 4; then die "it was resynced"; fi
status '.legs[1].reason' | grep 'failed by the user'
grep -qa precious-words other.img
stop_server

#-----------------------------------------------------------------------
# A leg server

leg_plugin=${DMIO_PLUGIN%/*}/nbdkit-dmio-leg-plugin.so
make_regions 8M served.img
mkfs.ext4 -q served.img
use served.img
DMIO_PLUGIN=$leg_plugin refused_mirror "served.img: $mounted" served.img
umount mnt
exec 8<> "$loop"
DMIO_PLUGIN=$leg_plugin refused_mirror "behind the loop device $loop, which is in use" served.img
exec 8>&-
[ ! -e served.img.dmterm ]
start_nbdkit "$leg_plugin" served.img
stop_server
