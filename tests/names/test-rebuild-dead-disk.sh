#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A machine that answers, but cannot write, is replaced like one that is away (Q19).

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

mkdir w
truncate -s 64M w.fs
mkfs.ext4 -q w.fs
mount -o loop w.fs w || skip "this needs loop devices"
at_exit "umount -l $tmp/w"
for m in n s w e; do
  boot $m
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"
for name in served stopped; do
  dmioctl create $name --size 4M --rebuild-after 1s "$(at n)" "$(at s)" "$(at w)"
  ask $name "write 0 4096 1" flush
  dmioctl snapshot create $name@first
done
dmioctl stop stopped

mount -o remount,abort w
ask served "write 0 4096 2" flush
wait_for is_on served 3 e
wait_for eval 'dmioctl heal --scheduled && [ -e e/stopped ]'
listed stopped .whole true
dmioctl stop served
for name in served stopped; do
  same n/$name/leg.img e/$name/leg.img
done
kill_named w
stop_named n s e
