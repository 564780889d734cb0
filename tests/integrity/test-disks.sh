#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The checksums on a labelled disk verify it, whatever else is missing (E6); and a disk that is late
# gets them back, with its log.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=integrity/rot.sh
. "$srcdir/integrity/rot.sh"
is_root || skip "only root can make loop devices"
set -x

plug ()
{
  local disk
  new_disk disk "$tmp/$1.raw"
  ln -s "$disk" "$1"
}

unplug ()
{
  losetup -d "$(readlink "$1")"
  rm "$1"
}

truncate -s 96M a.raw b.raw c.raw
plug a
plug b
plug c
dmioctl create vol --size 8M a b c
use "write 0 8388608 0x11" flush
dmioctl -m vol wait
data=$((512 * $(status vol '.legs[0].spec | capture("sector=(?<n>[0-9]+)").n')))

# A refusal changes nothing.
exits 1 'label of its leg' -m vol log remove 1
[ "$(status vol .integrity.copies)" -eq 3 ]

# One is missing after a crash, and another has rotted outside the dirty chunks.
dmioctl stop vol
dmioctl start vol
use "write 0 4096 0x22" flush
crash_server
rot a $((data + 5242880))
unplug c
dmioctl start vol
use "read 5242880 4096 0x11" "read 0 4096 0x22"
wait_for block_is a $((data + 5242880)) 11 # by a resync, if the start has sampled that block
block_is b $((data + 5242880)) 11

plug c
dmioctl -m vol wait
[ "$(status vol '[.log.copies, .integrity.copies] | join(" ")')" = "3 3" ]
use "write 4096 4096 0x33" flush
dmioctl stop vol

# The late one alone.
rot c $((data + 6291456))
unplug a
unplug b
dmioctl start vol
use "read 4096 4096 0x33" "read 6291456 4096 0 EIO"
exits 2 . -m vol scrub start --wait
[ "$(status vol .integrity.unverified)" -eq 0 ]

# What the message advises.
has_event data-lost repair-from
dmioctl -m vol scrub start --repair-from 2 --wait
use "read 6291456 4096 0xee"
dmioctl stop vol
