#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q21: a machine that answers, but cannot write, counts for no volume and gets no replica.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

requires mkfs.ext4 e2fsprogs

# mount_disk DIRECTORY
mount_disk ()
{
  local image=${1//\//-}.fs
  mkdir -p "$1"
  truncate -s 64M "$image"
  mkfs.ext4 -q "$image"
  mount -o loop "$image" "$1" || skip "this needs loop devices"
  at_exit "umount -l $tmp/$1"
}

mount_disk s
mount_disk w/own
for m in n s w; do
  boot $m
done
on one
for name in vol own; do
  dmioctl create $name --size 4M "$(at n)" "$(at s)" "$(at w)"
  dmioctl stop $name
done
dmioctl machine check --wait "$(at n)"

# A write that does not end has not succeeded.
at_exit "fsfreeze -u $tmp/s 2> /dev/null || :"
fsfreeze -f s
status=0
dmioctl machine check "$(at n)" || status=$?
fsfreeze -u s
[ $status -eq 2 ]
dmioctl machine check --wait "$(at n)"

mount -o remount,abort w/own
exits 2 "'own' needs it.*w.sock cannot be written" machine check "$(at n)"
listed vol .whole true

mount -o remount,abort s
wait_for machine_has s '.reachable, .writable' 'true false'
exits 2 "'vol' needs it.*s.sock cannot be written" machine check "$(at n)"
exits 1 's.sock cannot write' heal vol
exits 1 's.sock: cannot write' create other --size 4M --copies 3
for m in n s w; do
  kill_named $m
done
