#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# With checksums a flushed block is never served wrong, is served right if a leg in use has it, and
# never loses its last right copy (E1 to E9): whatever the user commands, wherever disks change
# blocks or lose writes, whatever is absent, and whenever servers are killed.  rot_model.py has the
# rules and their exceptions.
#
# DMIO_KINDS: files, disks, machines.  DMIO_SECONDS: for how long new histories of each begin.
# DMIO_SEED: of the first.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"

# What is written to the files of legs here stands for rot, which leaves no trace in their times.
export DMIO_IGNORE_EDITS=yes
requires_python_nbd

# Nodes of devices may not work in $tmp.
prepare_disks ()
{
  export DMIO_NODES=$tmp/nodes
  requires losetup mount
  mkdir nodes
  { losetup --find > /dev/null && mount -t tmpfs tmpfs nodes; } ||
    skip "disks need root and loop devices; the kinds before them have passed"
  at_exit "umount -l $DMIO_NODES"
}

for kind in ${DMIO_KINDS:-files machines disks}; do
  seconds=55 steps=80
  if [ -n "$DMIO_SHORT" ]; then
    seconds=10
    [ "$kind" = files ] || seconds=0 steps=30
  fi
  [ "$kind" != disks ] || prepare_disks
  "${with_nbdkit[@]}" "$python" -B "$srcdir/crash/rot.py" "$kind" \
    "${DMIO_SEED:-$(( RANDOM << 15 | RANDOM ))}" "${DMIO_SECONDS:-$seconds}" $steps "$DMIO_PLUGIN" \
    "$memory" "$(printf '%q ' "${no_aslr[@]}" "$DMIOCTL")" "$(printf '%q ' "${nbdkit[@]}")"
done
