#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg's file system is read-only at a start.  When it can be written again, the leg returns with
# its copies of the log and the checksums, and can then serve alone.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=integrity/rot.sh
. "$srcdir/integrity/rot.sh"
set -x

mkdir disk
mount -t tmpfs -o size=64M tmpfs disk || skip "a tmpfs needs root"
at_exit "umount -l $tmp/disk"
dmioctl create vol --size 8M disk/a legs/b
dmioctl stop vol
mount -o remount,ro disk
dmioctl start vol
use "write 0 8192 0x11" flush
[ "$(status vol .in_sync)" -eq 1 ]

mount -o remount,rw disk
dmioctl -m vol wait
dmioctl -m vol status --check
dmioctl stop vol
rm legs/b*
rot disk/a 4096
dmioctl start vol
use "read 0 4096 0x11" "read 4096 4096 0 EIO"
