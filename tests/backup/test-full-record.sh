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
  dmioctl backup "$n" 2> said || break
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
