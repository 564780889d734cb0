#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Only legs on leg servers that answer count for the quorum (Q10), health says when no other host
# could take over (H4), and a resync for which clients wait has no rate limit (Q11).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# has_problem CAUSE, is_ok: of vol.
has_problem ()
{
  [ "$(status vol "any(.health.problems[]; .cause == \"$1\")")" = true ]
}

is_ok ()
{
  [ "$(status vol '.health.problems | length')" -eq 0 ]
}

for m in n s w e; do
  boot $m
done
on one
dmioctl create vol --size 8M "$(at n)" "$(at s)" "$(at w)"
uri=$(dmioctl uri vol)

# The next server needs what is recorded.
dmioctl -m vol set quorum=3
exits 1 'needed for quorum=3' -m vol fail 0
exits 1 'needed for quorum=3' -m vol remove 0
dmioctl -m vol set quorum=

# A dead machine is in sync while the volume is idle, but does not count.
kill_named n
wait_for has_problem log-copy-unreachable
exits 1 'needed for quorum=' -m vol fail 1
exits 1 'needed for quorum=2' -m vol remove 1
exits 1 'only 2 legs answer' -m vol set quorum=3
boot n
wait_for is_ok

# Old connections work, and new ones do not.
mv s.sock s.away
mv w.sock w.away
client "write 0 4096 1" flush
wait_for has_problem no-takeover
dmioctl -m vol wait
mv s.away s.sock
mv w.away w.sock
wait_for is_ok
dmioctl events vol --since 0 --timeout 0 > events.text
grep '"event":"no-takeover"' events.text

# A server without terms rules a takeover out.
truncate -s 8M plain.img
launch_named plain -U "$tmp/plain.sock" file "$tmp/plain.img"
await_named plain
exits 0 'no other host can take over' -m vol add "$(uri_of plain disk)"
has_problem no-takeover
dmioctl -m vol remove "$(uri_of plain disk)"
wait_for is_ok

# A file takes the place of a machine.  It does not count, after a restart either.
truncate -s 8M one.img two.img
exits 0 'does not count' -m vol replace "$(at w)" "$tmp/one.img"
wait_for has vol 3 3
exits 1 'would not count for quorum=2' -m vol replace "$(at s)" "$tmp/two.img"
dmioctl restart vol
wait_for is_ok
[ "$(status vol .quorum)" -eq 2 ]
exits 1 'needed for quorum=' -m vol fail "$(at s)"
exits 1 'only 2 legs on leg servers' -m vol set quorum=3
kill_named s
waits "write 4096 4096 2"
boot s
client "write 0 8388608 3" flush
wait_for is_ok

# At this rate the new machine would need more than two hours.
dmioctl -m vol remove "$tmp/one.img"
dmioctl -m vol set quorum=2
dmioctl restart vol
dmioctl -m vol rate 1K
dmioctl -m vol add "$(at e)"
kill_named s
client "write 0 4096 4" flush
holds e/vol/leg.img 0 4096 4
[ "$(status vol .rate_limit)" -eq 1024 ]
dmioctl stop vol
stop_named n w e plain
