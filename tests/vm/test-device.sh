#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The attached device with the NBD client of Debian's kernels, on two processors: see device/guest.sh.
#
# DMIO_KERNELS names the releases whose kernels are used, and DMIO_PARTS the parts.  DMIO_ROUNDS is
# the number of restarts under each load.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/release.sh
. "$srcdir/lib/release.sh"
# shellcheck source=vm/functions.sh
. "$srcdir/vm/functions.sh"
requires dmsetup dmsetup
requires udevadm udev
requires mkfs.xfs xfsprogs
set -x

: "${DMIO_PARTS:=scheduler link mapper table ends loads}"
# shellcheck disable=SC2034
patience=1800
for release in ${DMIO_KERNELS:-trixie}; do
  use_kernel_of "$release"
  build_vm {dm-mod,mq-deadline,loop,fuse,xfs}.ko "$builddir"/{../plugin/dmioctl,device/device-user} "$DMIO_PLUGIN" \
    "$srcdir"/device/{guest,table,ends,loads}.sh "$srcdir"/../examples/systemd/*.rules \
    /lib/udev/rules.d/60-{block,persistent-storage}.rules \
    bash blkdiscard blockdev chmod cmp dash dd debugfs fallocate fsfreeze losetup mkfs.xfs mountpoint \
    nbdkit dmsetup partx sync udevadm xfs_repair
  rm -f ./*.disk
  make_regions 400M one.disk two.disk
  start_vm user,id=net,restrict=on "dmio.scenario=device dmio.rounds=${DMIO_ROUNDS:-2} dmio.parts=${DMIO_PARTS// /,}" \
    -m 1024 -drive file=one.disk,format=raw,if=virtio,cache=unsafe,discard=unmap \
    -drive file=two.disk,format=raw,if=virtio,cache=unsafe,discard=unmap
  end_vm
  sed -n '/^TABLE: \|^+ [0-9]* part_/p' guest.log
done
