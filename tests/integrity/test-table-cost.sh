#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A takeover, and a machine that returns, write only those pages of the checksums that differ (E9).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=integrity/rot.sh
. "$srcdir/integrity/rot.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"

# Each has a page of the table to itself, so these take 2 MiB there.
writes=()
for ((i = 0; i < 512; i++)); do
  writes+=("write $((i << 21)) 4096 0x22")
done
set -x

# written MACHINE: the KiB that its leg server has written to files.
written ()
{
  awk '/^wchar/ { print int($2 / 1024) }' "/proc/${named_pid[$1]}/io"
}

for m in n s w; do
  boot $m
done
on one
dmioctl create vol --size 1G "$(at n)" "$(at s)" "$(at w)"
dmioctl -m vol wait
on two
dmioctl import "$(at s)" vol

# A scrub begins by writing the table.  The blocks stay recent.
on one
use "${writes[@]}"
dmioctl -m vol scrub start --wait
dmioctl -m vol scrub start --rate 1K
dmioctl -m vol scrub stop # only this end is recorded when the command returns
crash_server
before=$(written s)
on two
dmioctl start vol --takeover
dmioctl -m vol wait
dmioctl stop vol
[ $(($(written s) - before)) -lt 1024 ]

dmioctl start vol
kill_named n
use "${writes[@]:0:8}" "write 8192 4096 0x33" flush
boot n
dmioctl -m vol wait
[ "$(written n)" -lt 1024 ]

# What it has kept is all that it needs.
dmioctl -m vol scrub start --wait
if has_event checksum-copy-failed damaged; then
  die "the scrub has found pages that were left out"
fi
dmioctl stop vol
cmp n/vol/leg.img s/vol/leg.img
stop_named n s w
