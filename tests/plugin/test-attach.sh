#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 'dmioctl attach' and 'detach' without systemd; by FUSE and a loop device, unless the kernel has NBD.  A file
# system outlives its server, no acknowledged write is lost in silence, and nothing stays behind.  vm/test-boot.sh
# has both kinds of device, and systemd.

if [ "$(id -u)" -eq 0 ] && [ -z "${DMIO_OWN_MOUNTS:-}" ] && unshare --mount true; then
  DMIO_OWN_MOUNTS=yes exec unshare --mount bash "$0" "$@"
fi
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
[ -n "${DMIO_OWN_MOUNTS:-}" ] || skip "it needs root and a mount namespace"
[ -w /dev/fuse ] || skip "no /dev/fuse"
[ -w /dev/loop-control ] || skip "no loop devices"
requires fusermount3 fuse3
requires mkfs.ext4 e2fsprogs
set -x

# Copies, which another user can read.  No module is loaded for this test.
mkdir -p bin mnt etc/dmio
cp "${DMIOCTL:-$builddir/../plugin/dmioctl}" bin/dmioctl
cp "$DMIO_PLUGIN" plugin.so
ln -s /bin/false bin/modprobe
export PATH=$tmp/bin:$PATH DMIO_ROOT=$tmp
touch etc/dmio/x.conf
device=$tmp/dev/dmio/x
as=()

ctl ()
{
  bounded "${as[@]}" "${no_aslr[@]}" dmioctl "$@"
}

# refused MESSAGE ARGUMENT...
refused ()
{
  ! ctl "${@:2}" 2> refusal || die "not refused: ${*:2}"
  grep -F "$1" refusal
}

# serve PARAMETER...: the cache keeps what is not flushed, and loses it when the server is killed.
serve ()
{
  mkdir -p run/dmio/x
  rm -f run/dmio/x.sock run/dmio/x/*
  "${as[@]}" "${nbdkit[@]}" -f -U "$tmp/run/dmio/x.sock" -P run/dmio/x/pid --filter=noextents --filter=cache \
    --filter=error ./plugin.so "$@" control="$tmp/run/dmio/x/control" cache=writeback \
    error-pwrite-rate=100% error-pwrite-file="$tmp/broken" < /dev/null >> server.log 2>&1 &
  server_pid=$!
  servers+=("$server_pid")
  wait_for [ -s run/dmio/x/pid ]
}

# The keeper and the relay, which share the lock.
processes ()
{
  local -
  set +x
  { find /proc/[0-9]*/fd -lname "$tmp/run/dmio/x@attach/lock" 2> /dev/null || true; } | cut -d/ -f3
}

keeper ()
{
  awk -v inode="$(stat -c %i run/dmio/x@attach/lock)" '$2 == "POSIX" && $6 ~ ":" inode "$" { print $5 }' /proc/locks
}

is_gone ()
{
  [ -z "$(processes)" ] && [ ! -L "$device" ]
}

# shellcheck disable=SC2016
at_exit 'kill -KILL $(processes); umount -l "$tmp/mnt" "$tmp/run/dmio/x@attach/fuse"; cat "$tmp"/var/lib/dmio/*'

# put FILE MIB: acknowledged, but not flushed.
put ()
{
  bounded dd if="$1" of="$device" bs=64k seek=$(( $2 * 16 )) oflag=direct conv=notrunc status=none
}

refused "there is no mirror 'y'" attach y
refused "is no name" attach ../x
refused "x does not run" attach --foreground x
refused "has not started" attach x
ctl detach x
make_regions 32M a.img b.img c.img d.img
serve a.img b.img init=clean
[ "$(ctl attach x)" = "$device" ]
first=$(realpath "$device")
[ "$(ctl attach x)" = "$device" ]
[ "$(realpath "$device")" = "$first" ]
[ "$(blockdev --getsize64 "$device")" -eq $(( 32 << 20 )) ]

# What the server has acknowledged and lost is written again, in its order; but never to another volume.
random_file old 1048576
random_file new 1048576
put old 0
put old 1
put new 0
bounded blkdiscard -f -z -o 1M -l 64k "$device"
kill_server
serve c.img d.img init=clean
put new 2 &
writer=$!
wait_for grep 'another volume' var/lib/dmio/x.messages
stop_server
holds c.img 0 3145728 0
serve a.img b.img
wait "$writer"
bounded sync "$device"
cmp -n 1048576 new a.img
holds a.img 1048576 65536 0
cmp -n 983040 -i 65536:1114112 old a.img
cmp -n 1048576 -i 0:2097152 new a.img

# A flush that the device has not asked for fails: it learns of that.
touch broken
put old 0
wait_for grep 'writes may be lost' var/lib/dmio/x.messages
rm broken
! bounded sync "$device" || die "the loss is not told"
put old 0
bounded sync "$device"

# A file system is written to while its server is stopped, and killed.
bounded mkfs.ext4 -q -F "$device"
mount "$device" mnt
refused "is in use: unmount it first" detach x
(until [ -e enough ]; do
   rm -f mnt/a
   cp new mnt/a
   sync mnt/a
   touch written
 done) 2> load.log &
load_pid=$!
servers+=("$load_pid")
for end in stop_server kill_server; do
  wait_for rm written
  $end
  serve a.img b.img
done
wait_for rm written
touch enough
end_load

# It also outlives the keeper; then the device goes with its last user.
kill -KILL "$(keeper)"
cp old mnt/b
bounded umount mnt
wait_for is_gone
for leg in a.img b.img; do
  e2fsck -f -n $leg
  debugfs -R 'cat a' $leg | cmp - new
  debugfs -R 'cat b' $leg | cmp - old
done

# An open device is not detached.  An idle one does not hold its server, and is detached without it.
ctl attach x
refused "has it open" detach x 7< "$device"
stop_server
ctl detach x
is_gone
! grep -F "$tmp/" /proc/self/mounts || die "a mount is left"

# Another user gets a file, or is told why not.
chown -R nobody "$tmp"
as=(setpriv --reuid=nobody --regid=nogroup --clear-groups)
serve a.img b.img
mount -t tmpfs dmio-test mnt
mknod -m 600 mnt/fuse c 10 229
mount --bind mnt/fuse /dev/fuse
refused "only root gets a block device" attach x
chmod 666 mnt/fuse
device=$(ctl attach x)
bounded "${as[@]}" dd if=new of="$device" bs=64k conv=notrunc status=none
# It takes any write, as a file does.
for change in 3:6 509:7 4000:70000 8192:100; do
  for file in "$device" new; do
    bounded "${as[@]}" dd if=old "of=$file" "seek=${change%:*}" "bs=${change#*:}" count=1 oflag=seek_bytes \
      conv=notrunc,fsync status=none
  done
done
for file in "$device" new; do
  bounded "${as[@]}" fallocate --punch-hole --offset 100001 --length 3000 "$file"
done
ctl detach x
is_gone
cmp -n 1048576 new a.img
stop_server
