#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# test-kubelet.sh with the image of the Containerfile.  It is built first, as the cluster has no route to Debian.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=csi/image.sh
. "$srcdir/csi/image.sh"
[ "$(id -u)" -eq 0 ] || skip "this needs root"
requires debootstrap debootstrap
requires kubelet it
set -x

build_image
env -C "$builddir" "DMIO_IMAGE=$tmp/root" bash "$srcdir/csi/test-kubelet.sh"
