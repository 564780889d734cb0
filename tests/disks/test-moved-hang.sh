#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg on tmpfs returns on FUSE, where even fstat can hang.  When it does, commands
# and clients go on (P2).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
requires_python_nbd
set -x

make_regions 8M a.img c.img
mkdir first
mount -t tmpfs tmpfs first
at_exit "umount -l $tmp/first 2> /dev/null"
moved=$tmp/first/b.img
make_regions 8M "$moved"
start_mirror a.img "$moved" init=clean integrity=on timeout=3
client "write 0 65536 0x61" flush
dmioctl fail 1

make_fuse_leg 8M
cp -a first/b.img* fuse
mount --bind fuse first
at_exit "umount -l $tmp/first 2> /dev/null"
dmioctl add "$moved"
dmioctl wait

sleep 8 # until the mirror is idle, so that no request of its own meets the hang first
hang
sleep 5 # until the kernel has forgotten the file's attributes, and the mirror has asked for them
dmioctl replace 1 "$tmp/c.img"
client "write 4096 4096 0x62" flush "read 0 4096 0x61"
go_on
stop_server
