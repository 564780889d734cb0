#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The node service and the agent of dmio-csi: see node.py.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=csi/csi.sh
. "$srcdir/csi/csi.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
requires mkfs.xfs xfsprogs
set -x

# What a failed test leaves of its block volumes; see mounts_node.
release ()
{
  local node
  findmnt --raw --noheadings --output TARGET | grep "^$tmp/" | xargs -r umount --lazy --no-canonicalize
  while read -r node; do
    losetup --noheadings --output NAME --associated "$node" | xargs -r losetup --detach
    rm -f "$node" "$node.ro"
  done < "$tmp/nodes"
}
touch nodes
at_exit release

drive node.py x y z
