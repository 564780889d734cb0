#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# An operator swaps, copies, restores, touches, blanks, moves and renames legs and sidecars, and
# starts with any command line that was ever right (L1 to L4, M1 to M4): sim/test-histories, with
# real files and servers.  operator_history.py has the promises.
#
# DMIO_ROUNDS: so many histories with files; outside the short run root has a quarter as many with
# labelled disks, too.  DMIO_SEED: of the first.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd

rounds=${DMIO_ROUNDS:-$(( ${#DMIO_PRELOAD} + ${#DMIO_SHORT} > 0 ? 4 : 40 ))}
seed=${DMIO_SEED:-$(random_below 1000000000)}

# operate ROUNDS DISK...
operate ()
{
  "$python" -B "$srcdir/crash/operate.py" "$seed" "$1" "$DMIO_PLUGIN" \
    "$(printf '%q ' "${no_aslr[@]}" "$DMIOCTL")" "$(printf '%q ' "${nbdkit[@]}")" "${@:2}"
}

operate "$rounds"

[ -z "$DMIO_SHORT" ] && [ "$(id -u)" -eq 0 ] || exit 0
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"
for i in 0 1 2 3; do
  truncate -s 84M "disk$i"
  attach "disk$i"
done
operate $((rounds / 4 + 1)) "${loops[@]}"
