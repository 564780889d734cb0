#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg and a spare hang.  What dmioctl does in its own process goes on without them (P2).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
set -x

make_fuse_leg 4M
make_regions 4M fuse/spare
dmioctl create m "$leg,timeout=1" legs/a
dmioctl spare add fuse/spare
dmioctl log add extra.dmlog
dmioctl backup old
hang
change 'write -P 1 0 64k' flush
sleep 0.5 # until the kernel has forgotten what FUSE has said of the names

# beside ARGUMENT...: of exits.  Each may take a second or two to find that the leg is silent.
others=()
beside ()
{
  (cd "$(mktemp -d)" && exits "$@") &
  others+=($!)
}
beside 0 whole -m m backup "$tmp/new"
beside 0 'leg: +1, in sync' examine "$tmp/legs/a"
beside 1 'known here already' import "$tmp/extra.dmlog"
beside 1 'does not answer' examine "$leg,timeout=1"
beside 1 'does not answer' import "$leg,timeout=1"
beside 1 'does not answer' create x "$leg,timeout=1"
beside 1 'does not answer' create y --from "$leg,timeout=1" y
beside 1 'does not answer' -m m backup --timeout 1 "$tmp/fuse/image"
sends 64 old
exits 1 'part of this mirror' backup "$leg"
dmioctl list
dmioctl log legs/a
dmioctl create other --size 1M legs/other
for other in "${others[@]}"; do
  wait "$other"
done
same legs/a old new
dmioctl stop other

# Of a mirror that has not noticed it, the log still names that copy.
go_on
dmioctl create idle --size 1M fuse/idle legs/idle
dmioctl stop idle
dmioctl stop m
hang
exits 0 'unread: +1 ' examine legs/idle
go_on
