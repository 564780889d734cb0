#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Only the file system of the log and the checksums is full.  Writes go on, also more than the cache
# has checksums for, and all get theirs when there is room again (E10).

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
export DMIO_IGNORE_EDITS=yes
set -x

small logs 8
make_regions 64M legs/a.img legs/b.img
mkdir -p "$DMIO_ROOT/etc/dmio"
printf '%s\n' "region=$tmp/legs/"{a,b}.img "log=$tmp/logs/log" integrity=on integrity-cache=64K \
       read=first init=clean > "$DMIO_ROOT/etc/dmio/vol.conf"
dmioctl start vol
sed -i /init=/d "$DMIO_ROOT/etc/dmio/vol.conf"
load vol write=2

brim logs
load vol write=32 check
wait_for eval "dmioctl -m vol status | grep 'only in memory'"
signal_server KILL vol
wait_for dmioctl start vol
load vol check write=48
restart vol
load vol check write=60

truncate -s 96M legs/a.img legs/b.img
dmioctl -m vol grow
load vol write=80

relieve logs
wait_for is_healthy vol
for mib in $(seq 0 95); do
  printf rot | dd of=legs/a.img bs=1M seek="$mib" conv=notrunc status=none
done
load vol check
dmioctl stop vol
