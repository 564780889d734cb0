#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Restore points never take the room in the log that a rollback or a change of members needs (B13).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
set -x

random_file first 1048576
dmioctl create m --from first a b
long=$(printf %060d 0)
for n in {1..50}; do
  dmioctl snapshot create "$long$n" 2> said || break
done
grep 'no room for another snapshot' said
for n in {1..20}; do
  dmioctl backup "$long$n" 2> said || break
done
grep 'no room' said

mkdir moved
dmioctl snapshot use moved
change 'write -P 1 0 4k'
dmioctl snapshot rollback --yes "m@${long}1"
is_current first
dmioctl grow --size 2M
make_regions 2M c
dmioctl add c
dmioctl wait
dmioctl restart m
[ "$(status m '.legs | length')" -eq 3 ]
snapshot_is "${long}2" first
dmioctl destroy m

# A script names a new target each night.  The oldest give way to new ones, and to snapshots.
dmioctl create m --from first d e
mkdir usb
dmioctl backup --keep 12m usb/monthly
for n in {1..40}; do
  dmioctl backup "usb/night$long$n-$(tr 0-9 a-j <<< "$n")"
done
for n in {1..5}; do
  dmioctl snapshot create "$long$n"
done
dmioctl restart m
status m '.backups[].target' | grep "night${long}40"
status m '.backups[].target' | grep monthly
dmioctl destroy m

# A block is lost, so each new snapshot of a rule is damaged.  The schedule goes on.
dmioctl create m --from first f g
for n in {1..4}; do
  dmioctl backup "day$n"
done
for n in {1..35}; do
  dmioctl snapshot create --keep 35
done
printf X | dd of=f bs=1 seek=5000 conv=notrunc status=none
printf Y | dd of=g bs=1 seek=5001 conv=notrunc status=none
! bounded nbdcopy --synchronous "$(dmioctl uri m)" null: || die "the block can be read"
for n in {1..35}; do
  dmioctl snapshot create --keep 35 &> said || grep damaged said
  ! grep 'no room' said || die "the schedule has ended"
done
[ "$(status m '.snapshots.list | map(select(.state == "whole")) | length')" -eq 35 ]
[ "$(status m '.snapshots.list | length')" -gt 36 ]
dmioctl stop m
