#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The journal in the host's memory keeps flushed blocks sure after a kill (E4).  Only a server that
# writes replaces it, and a full tmpfs stops no write.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=integrity/rot.sh
. "$srcdir/integrity/rot.sh"
set -x

journal=$DMIO_ROOT/run/dmio/vol@journal

# After a kill, a flushed block that rots on both legs is known as damage.
crash_and_rot ()
{
  use "write 0 8192 0x11" flush "write 8192 4096 0x22"
  crash_server
  rot legs/a 4096
  rot legs/b 4096
}

start_and_check ()
{
  dmioctl start vol
  use "read 4096 4096 0 EIO" "read 8192 4096 0x22" "write 4096 4096 0" "write 8192 4096 0" flush
  [ "$(status vol .integrity.unverified)" -eq 0 ]
}

dmioctl create vol --size 64M legs/a legs/b
crash_and_rot
cp "$journal" before
dmioctl start vol --dry-run
bounded "${nbdkit[@]}" -r -U - "$DMIO_PLUGIN" "config=$DMIO_ROOT/etc/dmio/vol.conf" readonly=yes \
  "journal=$journal" --run true
cmp before "$journal"
start_and_check

# If the journal is lost with the server, a stale leg does not undo an acknowledged write.
use "write 16384 4096 0x55" flush
dmioctl -m vol fail legs/b
use "write 16384 4096 0x66"
crash_server
rm "$journal"
dmioctl start vol
dmioctl -m vol add legs/b
dmioctl -m vol wait
use "read 16384 4096 0x66" flush
dmioctl destroy vol

# Nor does a blank leg that has joined after the write.
rm legs/*
dmioctl create vol --size 64M legs/a legs/old --log "$PWD/one.log" --log "$PWD/two.log"
dmioctl wait vol
dmioctl pause vol
use "write 50331648 4096 0x66"
dmioctl -m vol replace 1 legs/b --create
dmioctl -m vol fail 1
crash_server
rm "$journal"
dmioctl start vol
use "read 50331648 4096 0x66" flush
dmioctl resume vol
dmioctl wait vol

# A repair by the user is durable, also in a clean chunk.
dmioctl stop vol
rot legs/a 50331648
rot legs/b 50331648
dmioctl start vol
dmioctl -m vol scrub start --repair-from legs/a --wait
crash_server
dmioctl start vol
use "read 50331648 4096 0xee"
dmioctl stop vol
[ ! -e "$journal" ]

mount -t tmpfs -o size=64K tmpfs "$DMIO_ROOT/run/" || skip "a small tmpfs needs root"
at_exit "kill -KILL \$(cat $DMIO_ROOT/run/dmio/vol/pid); umount -l $DMIO_ROOT/run/"
dmioctl start vol
use "write 0 33554432 0x33" "read 0 33554432 0x33"
grep 'journal=.*No space left' "$DMIO_ROOT/var/lib/dmio/vol.messages"
[ ! -e "$journal" ]
crash_server
dmioctl start vol
use "read 0 33554432 0x33"
[ "$(status vol .integrity.unverified)" -eq 0 ]

crash_server
dmioctl destroy vol
[ ! -e "$journal" ]
