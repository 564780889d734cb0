#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The disk of a leg hangs while a checkpoint writes the copy of the log on it.  dmioctl status and
# dmioctl fail do not wait for that disk, and clients go on without it.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"
is_root || skip "only root can freeze a file system"
requires mkfs.ext4 e2fsprogs
requires_python_nbd
set -x

# progress COPY: what each commit of a checkpoint changes in a copy of the log.
progress ()
{
  bounded "${no_aslr[@]}" "$DMIOCTL" log "$1" | grep -E '^generation:| dirty:'
}

# The checkpoint follows the write by some seconds.  False if this machine was slower than that.
freeze_before_checkpoint ()
{
  client "write 0 65536 0x61" flush || die "the write has failed"
  fsfreeze -f hang || die "the file system cannot be frozen"
  [[ $(progress hang/b.img.dmlog) == *$'\n0 bytes dirty:'* ]] || return 0
  fsfreeze -u hang
  return 1
}

commit_hangs ()
{
  [ "$(progress a.img.dmlog)" != "$(progress hang/b.img.dmlog)" ]
}

truncate -s 64M hang.img
mkfs.ext4 -q hang.img
attach hang.img
mkdir hang
# shellcheck disable=SC2016
at_exit 'umount "$tmp/hang" 2> /dev/null'
mount "$loop" hang
make_regions 4M a.img hang/b.img
start_mirror init=clean a.img hang/b.img
thaw_at_exit "$tmp/hang"

wait_for freeze_before_checkpoint
wait_for commit_hangs
DMIO_TIMEOUT=30 dmioctl status --json > status.json
[ "$(jq -r '.legs[1].state' status.json)" = "in sync" ]
DMIO_TIMEOUT=30 dmioctl fail 1
[ "$(state 1)" = failed ]
DMIO_TIMEOUT=30 client "write 1048576 65536 0x62" flush

fsfreeze -u hang
dmioctl add 1
wait_in_sync 120
stop_server
same a.img hang/b.img
holds hang/b.img 1048576 65536 0x62

# Nor does a flush wait for it in the journal of the checksums.
start_mirror integrity=on timeout=1 a.img hang/b.img
wait_in_sync 120
client "write 0 4096 0x63"
fsfreeze -f hang
DMIO_TIMEOUT=30 client flush
fsfreeze -u hang
stop_server
