#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Direct requests in an io_uring hang (P2).  If the server is killed, the next one cannot take the
# leg before they have ended.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
requires_python_nbd
bounded "${nbdkit[@]}" "$DMIO_PLUGIN" --dump-plugin | grep -x dmio_io_uring=yes || skip "io_uring cannot be used"
set -x

can_lock ()
{
  "$python" -c 'import fcntl, sys; fcntl.lockf(open(sys.argv[1], "r+b"), fcntl.LOCK_EX | fcntl.LOCK_NB)' \
    "$1" 2> /dev/null
}

has_write_in_flight ()
{
  awk '{ exit $2 == 0 }' "/sys/block/${1#/dev/}/inflight"
}

make_frozen_leg 8M

truncate -s 8M frozen/disk
attach frozen/disk
start_mirror "$loop" log=disk.dmlog init=clean
hang
client "write 0 4096 0x55" 2> /dev/null &
wait_for has_write_in_flight "$loop"
kill -KILL "$server_pid"
wait_for has_ended "$server_pid"
forget_server "$server_pid"
if can_lock "$loop"; then die "the disk is free while a write is under way"; fi
go_on
start_mirror "$loop" log=disk.dmlog
client "read 0 4096 0x55"
stop_server
