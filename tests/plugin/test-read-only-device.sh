#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Linux lets a read-only block device be opened for writing.  It counts as a read-only file does:
# as a region, a leg, a copy of the log, and the device of a leg server.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
is_root || skip "only root can make loop devices"
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
set -x

make_regions 4M a.img b.img under.img
attach under.img --read-only

start_dmio "$loop"
nbdinfo --is read-only "$uri"
stop_server

refused_mirror "$loop.*cannot be written" a.img "$loop" init=clean
refused_mirror "$loop.*(cannot be written|read-only)" a.img b.img "log=$loop" init=clean
DMIO_PLUGIN=${DMIO_PLUGIN/%dmio-plugin.so/dmio-leg-plugin.so} \
  refused_mirror "$loop.*cannot be written" "$loop" terms=terms
