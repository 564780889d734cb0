#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The attached device is a part of the health (H4), grows with its volume, and can always be ended.  Its link leads to no
# other volume.  The state file is a part of the health, too.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
requires strace strace
set -x

dmioctl create m --size 32M legs/a legs/b
dmioctl create n --size 8M legs/c legs/d
dmioctl wait m
device=$(dmioctl attach m)
[ "$(status m .device.path)" = "$(realpath "$device")" ]
[ "$(status m '.clients | length')" -eq 0 ]
bounded mkfs.ext4 -q "$device"
mount "$device" mnt

# The relay has a connection that knows the old size.
put mnt/first 0 1
truncate -s 48M legs/a legs/b
dmioctl grow m
[ "$(blockdev --getsize64 "$device")" -eq $(( 48 << 20 )) ]
bounded umount mnt
put "$device" 12287 7
bounded sync "$device"
holds legs/b $(( (48 << 20) - 4096 )) 4096 7
dmioctl wait m

mount "$device" mnt
kill -KILL "$(relay m)"
wait_for told m device-failed 1
exits 2 'gives only errors' status m --check
exits 1 'still in use: unmount it first' attach m
bounded umount mnt
wait_for dmioctl attach m
wait_for told m device-ok 1
told m device-failed 1
causes m ''

# A server hangs, and gets a successor.
mount "$device" mnt
put mnt/before 0 1
server=$(< "$DMIO_ROOT/run/dmio/m/pid")
kill -KILL "$server"
wait_for has_ended "$server"
exits 1 'requests to its device wait' status m
dmioctl restart m
bounded umount mnt

# Neither writes to one place that race, nor the loss of the state file, end the device.
for round in 1 2 3; do
  for byte in 1 2 3 4 5 6; do
    put "$device" 12280 $(( round * 8 + byte )) &
    writers[byte]=$!
  done
  wait "${writers[@]}"
  bounded sync "$device"
  signal_server KILL m
  rm "$DMIO_ROOT/var/lib/dmio/m.state"
  dmioctl restart m
  put "$device" 12279 1
done

# Legs and logs are set back together.
dmioctl wait m
mkdir snapshot
signal_server STOP m
cp -a legs/[ab]{,.*} snapshot
signal_server CONT m
put "$device" 12287 8
for block in 1 2 3 4; do
  bounded blkdiscard -f -o $(( (12280 + block) * 4096 )) -l 4096 "$device"
done
bounded sync "$device"
signal_server KILL m
cp -a snapshot/* legs
wait_for dmioctl start m
! put "$device" 12286 9 || die "the device goes on with older data"
wait_for dmioctl attach m

# Requests wait for a server that will not return.
mount "$device" mnt
signal_server STOP m
put mnt/waits 0 2 &
writer=$!
exits 1 "detach --force m" detach m
dmioctl detach --force m
! wait $writer || die "a write succeeds without a server"
bounded umount mnt
signal_server CONT m
causes m ''

# Both processes are killed, and the number of the device is free for another.
dmioctl attach m
mapfile -t both < <(holders "$DMIO_ROOT/run/dmio/m@attach/lock")
kill -STOP "${both[@]}"
kill -KILL "${both[@]}"
wait_for causes m device-failed
[ ! -L "$device" ]
dmioctl attach n
dmioctl detach m
causes m ''

# The device of an earlier release has died, and a mirror of this name in a container has its number.
mkdir -p other/etc/dmio other/run/dmio/n@attach
touch other/etc/dmio/n.conf other/run/dmio/n@attach/lock
echo "device=$(realpath "$DMIO_ROOT/dev/dmio/n")" > other/run/dmio/n@attach/state
DMIO_ROOT=$tmp/other exits 1 . status n
rm -r other
put "$DMIO_ROOT/dev/dmio/n" 0 1

# A detach is slow at its last step, and does not take the state of the next device.
runner=(strace -o slow.text -P "$DMIO_ROOT/run/dmio/n@attach/state" -e inject=unlink:delay_enter=2s
        -E ASAN_OPTIONS=detect_leaks=0)
dmioctl detach n &
runner=()
wait_for grep -s ^unlink slow.text
wait_for dmioctl attach n
wait $!
[ "$(status n .device.path)" = "$(realpath "$DMIO_ROOT/dev/dmio/n")" ]

# The server needs what is mounted there.
bounded mkfs.ext4 -q "$DMIO_ROOT/dev/dmio/n"
mount "$DMIO_ROOT/dev/dmio/n" mnt
dmioctl wait n
mount --bind mnt /var/lib
misuse=$(dmioctl status n --check) || true
umount /var/lib
[[ $misuse == *WARNING*"is mounted on /var/lib"* ]]
causes n ''
bounded umount mnt
dmioctl stop n

mount --bind -o ro "$DMIO_ROOT/var/lib/dmio"{,}
dmioctl -m m fail 1
wait_for causes m 'leg-not-in-sync log-copy-unused state-unwritable'
wait_for told m state-unwritable 1
umount -l "$DMIO_ROOT/var/lib/dmio"
dmioctl -m m add 1
wait_for told m state-written 1
dmioctl stop m
