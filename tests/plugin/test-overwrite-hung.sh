#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# P2: the source of another mount and the file of another loop device hang.  That holds up neither
# a leg server nor a start, and a file that is in use under another name is still refused.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
set -x

# The search for leaks would wait for the threads that hang.
export ASAN_OPTIONS=detect_leaks=0:${ASAN_OPTIONS:-}

# mount_as SOURCE DIRECTORY: a mount that names this source, as FUSE and EROFS do.
mount_as ()
{
  mkdir "$2"
  mount --no-canonicalize -t tmpfs "$tmp/$1" "$2" || skip "cannot mount"
  at_exit "umount $tmp/$2 2> /dev/null"
}

make_loop_leg 4M
make_regions 4M a.img b.img mounted.img looped.img
mount_as under/never-seen other # no cache knows these names
ln -s under/nor-this indirect
ln -s mounted.img symbolic.img
mount_as symbolic.img mnt
ln looped.img hard.img
attach hard.img
rm hard.img

hang
refused_mirror "is mounted on $tmp/mnt" mounted.img init=clean
exec 8<> "$loop"
refused_mirror "behind the loop device $loop" looped.img init=clean
exec 8>&-

# This name does not show where it leads.
mount_as indirect third
start_leg b
start_mirror a.img "$(uri_of b)" init=sync
go_on
stop_server
stop_named b
