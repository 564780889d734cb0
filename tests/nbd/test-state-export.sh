#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# M1: the state file leads a start to a log copy on an NBD server, when all local members are lost.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
set -x

mkdir disk
make_regions 4M disk/a.img b.img copy.img
start_leg b
start_leg copy
line=(disk/a.img "$(uri_of b)" state=state)
start_mirror "${line[@]}" init=clean
dmioctl log add "$(uri_of copy)"
client "write 0 4096 0x22" flush
stop_server
mv disk lost

stop_named copy
refused_mirror 'no member of mirror' "${line[@]}" degraded=yes timeout=1
start_leg copy
start_mirror "${line[@]}" degraded=yes
has_state 0 missing
client "read 0 4096 0x22" "write 0 4096 0x33" flush
stop_server
stop_named b copy
