#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The tests of full file systems, on ext4 and XFS.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
requires mkfs.ext4 e2fsprogs
requires mkfs.xfs xfsprogs
is_root || skip "only root can mount loop devices"

for kind in ext4 xfs; do
  for test in files machines; do
    (cd "$builddir" && DMIO_SPACE_FS=$kind bash "$srcdir/space/test-$test.sh")
  done
done
