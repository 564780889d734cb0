#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q5: a takeover that was killed before it had a majority ends no server, neither the one that runs
# nor the next.  That takes a new term, and has the machine back.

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
line=("${line[@]/timeout=5/timeout=3}" retry=yes)
start_mirror "${line[@]}" init=clean

claim 2 nlog n
client "write $block 4096 0x22" flush
wait_for has_term 3
wait_for has 0x22 n.img
wait_in_sync 60
told log-copy-failed

# Only a machine that is away knows of it.
stop_server
claim 9 wlog w
power_off w
start_mirror "${line[@]}"
has_term 4
client "write $block 4096 0x33" flush
boot w
wait_for has 0x33 w.img
wait_in_sync 60
has_term 10

# The user has gone on with one machine, too.  Neither side is overwritten.
power_off w
serve_at x w.img
serve_at xlog wlog.img
launch_named alone -U "$tmp/alone.sock" "$DMIO_PLUGIN" "$(uri_of x)" "log=$(uri_of xlog)" \
             log-quorum=any degraded=yes
await_named alone
uri=$(uri_of alone) client "write $block 4096 0x99" flush
stop_named alone x xlog
client "write $block 4096 0x44" flush
boot w
logged 'split brain'
serves 0x44
has 0x99 w.img
dmioctl add --overwrite 2
wait_in_sync 60
has 0x44 w.img

# Without a majority it cannot be told from a takeover.  The server asks to be started again.
power_off s w
claim 20 nlog
logged 'host rival may have taken over the volume, with term 20'
named_pid[old]=$server_pid
reap_named old 75
boot s
start_mirror "${line[@]}"
serves 0x44
stop_server
stop_named n nlog s slog
