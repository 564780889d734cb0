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

# ending_hung COMMAND...: it starts a server that is to end while some of its threads hang.  The search for
# leaks would wait for those.  All other servers have it.
ending_hung ()
{
  ASAN_OPTIONS=detect_leaks=0:${ASAN_OPTIONS:-} "$@"
}

in_sync ()
{
  [ "$(status "$kind" '.legs | map(select(.state == "in sync")) | length')" -eq "$1" ]
}

# pass_spare_over NAME: a new mirror, whose first spare hangs from now on.
pass_spare_over ()
{
  local messages=$DMIO_ROOT/var/lib/dmio/$1.messages
  make_regions 4M "fuse/$1.img" "$1.img"
  dmioctl create "$1" --size 4M "$1-a.img" "$1-b.img"
  restart_with "$1" timeout=2 spare-after=1
  dmioctl -m "$1" spare add "fuse/$1.img"
  dmioctl -m "$1" spare add "$1.img"
  hang
  sleep 1.5
  rm "$1-b.img"
  wait_for grep "spare.*$tmp/$1.img' replaces" "$messages"
  grep "fuse/$1.img.*does not answer" "$messages"
  dmioctl -m "$1" spare remove "fuse/$1.img"
  exits 1 'does not answer' -m "$1" add "fuse/$1.img"
}

for kind in ${DMIO_KINDS:-fuse loop frozen}; do
  "make_${kind}_leg" "$([ "$kind" = loop ] && echo 96M || echo 4M)"
  dmioctl create "$kind" --size 4M "$leg,timeout=2" "$kind-a.img"
  ending_hung restart_with "$kind" timeout=2
  uri=$(dmioctl uri "$kind")
  wait_for in_sync 2
  hang
  client "write 0 4096 1" flush
  sleep 1.5 # until the kernel has forgotten what FUSE has said of the names
  # A disk has room beyond the volume, so there the other leg is the limit.
  exits 1 'region.*(cannot be reached|does not answer|loop-a.img.*larger first)' -m "$kind" grow
  exits 0 'is stopped' stop "$kind"
  [ "$(grep -c killed said.text)" -eq 0 ]
  exits 0 'does not answer' start "$kind"
  client "read 0 4096 1" "write 4096 4096 2" flush
  go_on
  wait_for in_sync 2
  dmioctl -m "$kind" scrub start --wait | grep 'no difference'
  dmioctl stop "$kind"
  [ "$kind" = fuse ] || continue

  ending_hung pass_spare_over spares
  dmioctl stop spares
  go_on
  [ -n "$DMIO_PRELOAD" ] || continue
  pass_spare_over leaks
  go_on
  dmioctl stop leaks
done
