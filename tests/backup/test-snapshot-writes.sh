#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# B13: while a snapshot is made, a write saves only its own blocks, and waits for no place.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=backup/gated-leg.sh
. "$srcdir/backup/gated-leg.sh"
is_root || skip "loop devices need root"
requires mkfs.xfs xfsprogs
requires mkfs.ext4 e2fsprogs
set -x

start_gated_leg 2M
mkdir kept
dmioctl create m "$uri,timeout=$patience"
change 'write -P 1 0 256k' 'write -P 2 1M 256k'
dmioctl wait
cp far.img instant
hold_at read dmioctl snapshot create --dir kept s
: > reads
change 'write -P 3 8k 4k' 'write -P 4 8k 4k' 'write -P 5 1084k 8k' 'write -P 6 512k 4k'
[ "$(xargs < reads)" = '4096 8192' ]
change 'write -P 7 20992 512' 'write -z 128k 64k'
rm read.gate
wait "$held"
same instant kept/*/s.*.img
snapshot_is s instant
dmioctl destroy --yes m
stop_server

# While one place is frozen, the writes cover more than the memory holds; one is too large for it.
mount_new clones 1G xfs
mount_new usb 450M ext4
at_exit "fsfreeze -u $(printf %q "$tmp/usb")"
for case in 320 '64 --no-integrity'; do
  read -r size integrity <<< "$case"
  random_file instant $((size * 1048576 + 512))
  writes=("write -P 1 ${size}M 512" 'write -P 2 40M 4k' 'write -P 3 41000k 8k')
  for (( at = size - 8; at > 40; at -= 8 )); do
    writes+=("write -z ${at}M 8100k")
  done
  dmioctl create m ${integrity:+"$integrity"} --from instant clones/a legs/b
  dmioctl set timeout=10
  dmioctl restart
  rm -f frozen
  # shellcheck disable=SC2016
  dmioctl snapshot create --dir usb --exec '[ $1 = freeze ] || { fsfreeze -f usb; touch frozen; }' s &
  maker=$!
  wait_for test -e frozen
  change "${writes[@]}" 'write -z -u 4M 32M'
  wait "$maker"
  fsfreeze -u usb
  same instant {clones/a,legs/b}.dmpoints/s.*.img
  wait_for snapshots_are 's whole 3'
  same instant usb/*/s.*.img
  dmioctl destroy --data --yes m
done
