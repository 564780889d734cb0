#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# T3: a leg server refuses requests with ESHUTDOWN both when it ends and when another host has
# claimed it.  One that is slow to say which is waited for, so a takeover causes no warning about
# it.  One that ends is not waited for.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=lib/machines.sh
. "$srcdir/lib/machines.sh"
requires strace strace
set -x

new_disk n s w
boot n s w
line_of n s w
line=("${line[@]/timeout=5/timeout=3600}")
start_mirror "${line[@]}" init=clean

# Another client keeps this server from ending, and meanwhile it greets nobody.
start_in_background timeout 600 "$python" -m nbd -u "$(uri_of w)" \
  -c 'import time; print("running", flush=True); time.sleep(600)'
kill "${named_pid[w]}"
wait_for eval "client 'write $block 4096 0x22' flush && has_told leg-failed"
kill "$load_pid"
wait "$load_pid" || :
forget_server "$load_pid"
reap_named w 0
restart_named w
wait_in_sync 60
stop_server

# The mirror reads so slowly that each answer of the handshake is there before it would wait for it.
stop_named n
start_leg n --filter=delay delay-open=2500ms
launcher=(env "ASAN_OPTIONS=detect_leaks=0:${ASAN_OPTIONS:-}" # that check does not work under strace
          strace -D -f -qq -o /dev/null -e trace=recvfrom -e inject=recvfrom:delay_enter=20ms)
start_mirror "${line[@]}"
claim 9 n s w nlog slog wlog
client "write $block 4096 0x33" flush &
writer=$!
logged 'n.sock: its server obeys a higher term'
told member-fenced
! has_told leg-unreachable || die "a takeover makes a leg look unreachable"
not_logged 'lost its connection'

kill_server
! wait $writer || die "a write has succeeded on fenced legs"
stop_named n s w nlog slog wlog
