#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The lease for reads runs out while its host is suspended (Q6): another may have taken over.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
set -x

${CC:-gcc} -shared -fPIC -o suspend.so "$srcdir/succession/suspend.c"
new_majority 4M
nbdkit=("${no_aslr[@]}" env "LD_PRELOAD=$tmp/suspend.so${DMIO_PRELOAD:+:$DMIO_PRELOAD}"
        "ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0" "DMIO_SLEPT=$tmp/slept" nbdkit)
start_mirror "${majority[@]}" log-quorum=majority timeout=60
client "write 0 4096 1" flush "read 0 4096 1"

# The host wakes, and reaches its legs, but only one of three voters.
kill -STOP "${named_pid[x]}" "${named_pid[y]}"
truncate -s 60 slept
waits "read 0 4096 1"

kill -CONT "${named_pid[x]}" "${named_pid[y]}"
client "read 0 4096 1"
stop_server
stop_named a b x y z
