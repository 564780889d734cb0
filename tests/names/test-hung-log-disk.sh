#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A disk that has only a copy of the log hangs, also for reads, and is given up.  No command waits for it (P2).  Recent
# kernels hold the lock of a disk's inode during a read, and lseek waits for that lock.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires_python_nbd
set -x

truncate -s 96M a b
attach a
first=$loop
attach b
second=$loop
make_loop_leg 96M
dmioctl create m --size 4M "$first" "$second" --log "$leg"
restart_with m timeout=2
uri=$(dmioctl uri m)
dmioctl wait

hang
# shellcheck disable=SC2016
wait_for eval '! grep -h ^State: "/proc/${to_hang[-1]}"/task/*/status | grep -qv stopped'
# This read finds nothing in the cache.
dd if="$leg" of=/dev/null bs=4k skip=20000 count=1 &
wait_for grep -q '^State:.D' /proc/$!/status
reader=$!
# A search for disks seeks, as blkid does.  Behind that, even a read from the cache waits.
"$python" -c "open('$leg', 'rb').seek(0, 2)" &
seeker=$!
wait_for eval "grep -q '^State:.D' /proc/$seeker/status || has_ended $seeker"
client "write 0 4096 1" flush
dmioctl -m m set slow=keep
dmioctl fail 1
dmioctl add 1
client "write 4096 4096 2" flush
go_on
wait $reader
wait $seeker
dmioctl wait
dmioctl stop m
