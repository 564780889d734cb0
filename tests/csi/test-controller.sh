#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The controller of dmio-csi: see controller.py.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=csi/csi.sh
. "$srcdir/csi/csi.sh"
set -x

drive controller.py w x y z
