#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# With checksums a flushed block is never served wrong, is served right if a leg in use has it, and
# never loses its last right copy (E1 to E5): whatever the user commands, wherever disks change
# blocks or lose writes, and whenever the server is killed.  rot_model.py has the rules and their two
# exceptions.
#
# DMIO_SECONDS: for how long new histories begin.  DMIO_SEED: of the first.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"

# What is written to the files of legs here stands for rot, which leaves no trace in their times.
export DMIO_IGNORE_EDITS=yes
requires_python_nbd

"$python" -B "$srcdir/crash/rot.py" "${DMIO_SEED:-$(random_below 1000000000)}" \
  "${DMIO_SECONDS:-$(( ${#DMIO_SHORT} > 0 ? 15 : 55 ))}" "$DMIO_PLUGIN" "$(printf '%q ' "${no_aslr[@]}" "$DMIOCTL")" \
  "$(printf '%q ' "${nbdkit[@]}")"
