#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q1 and Q4 while a mirror is served: a leg server comes back with something else than it had.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=lib/machines.sh
. "$srcdir/lib/machines.sh"
set -x

has_copies ()
{
  dmioctl status | grep "$1 of 3 copies"
}

new_cluster p q r
stop_server
start_mirror "${line[@]}"
stop_server
new_cluster n s w

# All go, and the first that is back has a new disk.  It is neither read nor a vote.
power_off n s w
new_disk n
boot n
logged "n\.sock: its server is back with something else: it has no label"
waits "read $block 4096 0"
boot s w
wait_for serves 0x11
wait_for has 0x11 n.img
wait_in_sync 60
wait_for has_copies 3
fill

# The leg of another mirror, with a higher term.  Then the right one is back.
kill_named n p
before=$(cat p.img p.img.dmterm | cksum)
serve_at n p.img
logged "n\.sock: its server is back with something else: it is a leg of mirror"
client "write $block 4096 0x22" flush
kill_named n
[ "$(cat p.img p.img.dmterm | cksum)" = "$before" ]
start_leg n
wait_for has 0x22 n.img
wait_in_sync 60

# Somebody has used a leg by itself.  That is no takeover.
dmioctl fail 2
wait_for are_free w
launch_named alone -U "$tmp/alone.sock" "$DMIO_PLUGIN" "$(uri_of w)" log=none
await_named alone
uri=$(uri_of alone) client "write $block 4096 0x99" flush
stop_named alone
if dmioctl add 2 2> error; then
  die "a leg with a higher term is taken"
fi
grep 'higher term' error
serves 0x22
logged 'goes on with term'
dmioctl add 2
wait_in_sync 60
has 0x22 w.img

# A leg that was failed by the user gets a new disk.
dmioctl fail 1
wait_for are_free s
kill_named s
rm s.img*
make_regions 8M s.img
start_leg s
dmioctl add 1
wait_in_sync 60
has 0x22 s.img
stop_server
stop_named n nlog s slog w wlog plog q qlog r rlog
