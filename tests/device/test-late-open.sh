#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A device ends just before a command opens it, and another device gets its number.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
requires strace strace
set -x

dmioctl create m --size 8M legs/a legs/b
truncate -s 16M legs/other
at_exit "losetup -nO NAME -j $tmp/legs/other | xargs -r losetup --detach"

for successor in legs/other ''; do
  dev=$(realpath "$(dmioctl attach m)")
  rm -f opens
  # The open waits until strace ends.  With -D, the command stays our child.
  strace -D -f -o opens -P "$dev" -e inject=openat:delay_enter=120s -E ASAN_OPTIONS=detect_leaks=0 \
    "$DMIOCTL" start m &
  command=$!
  wait_for grep -s openat opens
  dmioctl detach m

  # Another test may be quicker to take the number, and an NBD device's cannot be taken so.
  taken=
  [ -z "$successor" ] || ! losetup --sizelimit 1M "$dev" "$successor" || taken=$dev
  tracer=$(sed -n 's/^TracerPid:\s*//p' "/proc/$command/status")
  [ "$tracer" -gt 0 ]
  kill -KILL "$tracer"
  wait_for has_ended $command
  wait $command
  [ -z "$taken" ] || [ "$(blockdev --getsize64 "$taken")" -eq 1048576 ]
done
dmioctl stop m
