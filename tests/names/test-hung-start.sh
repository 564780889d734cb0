#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# What hangs holds up neither the end of a server nor the next start, and a spare that hangs keeps no
# other from its work (P2).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires_python_nbd
set -x

# The search for leaks would wait for the threads that hang.
export ASAN_OPTIONS=detect_leaks=0:${ASAN_OPTIONS:-}

in_sync ()
{
  [ "$(status "$kind" '.legs | map(select(.state == "in sync")) | length')" -eq "$1" ]
}

for kind in ${DMIO_KINDS:-fuse loop frozen}; do
  "make_${kind}_leg" "$([ "$kind" = loop ] && echo 96M || echo 4M)"
  dmioctl create "$kind" --size 4M "$leg,timeout=2" "$kind-a.img"
  restart_with "$kind" timeout=2
  uri=$(dmioctl uri "$kind")
  wait_for in_sync 2
  hang
  client "write 0 4096 1" flush
  sleep 1.5 # until the kernel has forgotten what FUSE has said of the names
  exits 1 'region.*(cannot be reached|does not answer)' -m "$kind" grow
  exits 0 'is stopped' stop "$kind"
  [ "$(grep -c killed said.text)" -eq 0 ]
  exits 0 'does not answer' start "$kind"
  client "read 0 4096 1" "write 4096 4096 2" flush
  go_on
  wait_for in_sync 2
  dmioctl -m "$kind" scrub start --wait | grep 'no difference'
  dmioctl stop "$kind"
  [ "$kind" = fuse ] || continue

  kind=spares
  make_regions 4M fuse/spare.img spare.img
  dmioctl create spares --size 4M a.img b.img
  restart_with spares timeout=2 spare-after=1
  dmioctl -m spares spare add fuse/spare.img
  dmioctl -m spares spare add spare.img
  hang
  sleep 1.5
  rm b.img
  wait_for grep "spare.*$tmp/spare.img' replaces" "$DMIO_ROOT/var/lib/dmio/spares.messages"
  grep 'fuse/spare.img.*does not answer' "$DMIO_ROOT/var/lib/dmio/spares.messages"
  dmioctl -m spares spare remove fuse/spare.img
  exits 1 'does not answer' -m spares add fuse/spare.img
  dmioctl stop spares
  go_on
done
