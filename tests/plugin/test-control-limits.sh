#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The limits of the control socket: clients that listen, stay silent or do not read lock out neither
# dmioctl nor NBD clients, and whoever is refused is told why.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
set -x

make_regions 4M a.img b.img
start_mirror a.img b.img init=clean
bounded "$python" "$srcdir/plugin/control-limits.py" "$server_pid" "$control" "$server_socket" \
  "${no_aslr[@]}" "$DMIOCTL"
stop_server
