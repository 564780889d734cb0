#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q11: a takeover that dies with a majority, before it has committed, only makes clients wait.
# Q14: one for maintenance does not even hold up takeover=if-dead.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=lib/machines.sh
. "$srcdir/lib/machines.sh"
set -x

new_disk n s w
boot n s w
line_of n s w
start_mirror "${line[@]/timeout=5/timeout=3}" init=clean
client "write $block 4096 0x11" flush

claim_next ()
{
  claim $(($(status .term) + 1)) "$@"
}

claim_next nlog slog wlog n s w
client "write 0 4096 0x22" flush "read $block 4096 0x11"
logged 'nobody has taken over'
wait_in_sync 60

# One voter is enough for that while another is away.
power_off w
claim_next nlog
client "write $block 4096 0x33" flush
boot w
wait_for has 0x33 w.img
wait_in_sync 60

# A takeover that commits still ends it.
named_pid[old]=$server_pid
old_log=$server_log
control=$tmp/new.control
start_mirror "${line[@]}" takeover=yes
reap_named old
grep 'has taken over the volume' "$old_log"
serves 0x33
stop_server

claimant=other--maintenance claim 100 nlog slog
start_mirror "${line[@]}" takeover=if-dead dead-after=1h
client "read 0 4096 0x22"
stop_server
stop_named n nlog s slog w wlog
