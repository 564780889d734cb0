#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmio-csi while nodes, addresses and keys change (Q22): see turnover.py.

# shellcheck source=failover/own-namespaces.sh
. "$(dirname "$0")/../failover/own-namespaces.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=csi/csi.sh
. "$srcdir/csi/csi.sh"
export DMIO_OWN_MOUNTS=${DMIO_OWN_NAMESPACES-}
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
requires mkfs.xfs xfsprogs
set -x

unmount_all ()
{
  findmnt --raw --noheadings --output TARGET | grep "^$tmp/" | xargs -r umount --lazy --no-canonicalize
}
at_exit unmount_all

ip link set lo up
touch hosts
mount --bind hosts /etc/hosts
export LEG_PLUGIN=$leg_plugin
drive turnover.py
