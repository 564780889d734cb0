#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The table, the ends of the processes and a load, on this machine: by FUSE and a loop device,
# unless its kernel has NBD.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
# shellcheck source=device/table.sh
. "$srcdir/device/table.sh"
# shellcheck source=device/ends.sh
. "$srcdir/device/ends.sh"
# shellcheck source=device/loads.sh
. "$srcdir/device/loads.sh"
PATH=$builddir/device:$PATH
set -x

at_exit "losetup -nO NAME -j $tmp/legs/control | xargs -r losetup --detach"
run_table
run_ends
dmioctl create load --size 64M legs/a legs/b
run_load load ext4 2
dmioctl stop load
cmp legs/a legs/b
