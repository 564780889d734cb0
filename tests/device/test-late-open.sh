#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A device ends just before a command opens it, and another device gets its number.  Or two
# commands change it at once.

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

# hold_at CALL NUMBER PATTERN COMMAND...: that call on the device waits until strace ends.  With -D,
# the command stays our child.
hold_at ()
{
  rm -f calls
  strace -D -f -o calls -P "$dev" -e "inject=$1:delay_enter=120s:when=$2" -E ASAN_OPTIONS=detect_leaks=0 \
    "$DMIOCTL" "${@:4}" &
  command=$!
  wait_for grep -s "$3" calls
}

let_go ()
{
  local tracer

  tracer=$(sed -n 's/^TracerPid:\s*//p' "/proc/$command/status")
  [ "$tracer" -gt 0 ]
  kill -KILL "$tracer"
  wait_for has_ended $command
  wait $command
}

has_no_loop_device ()
{
  [ "$(cat "/sys/block/${dev##*/}/diskseq")" != "$instance" ]
}

dmioctl create m --size 8M legs/a legs/b
truncate -s 16M legs/other
at_exit "losetup -nO NAME -j $tmp/legs/other | xargs -r losetup --detach"

for successor in legs/other ''; do
  dev=$(realpath "$(dmioctl attach m)")
  hold_at openat 1 openat start m
  dmioctl detach m

  # Another test may be quicker to take the number, and an NBD device's cannot be taken so.
  taken=
  [ -z "$successor" ] || ! losetup --sizelimit 1M "$dev" "$successor" || taken=$dev
  let_go
  [ -z "$taken" ] || [ "$(blockdev --getsize64 "$taken")" -eq 1048576 ]
done

# Otherwise the first 'grow' would shrink the device after the second.
dev=$(realpath "$(dmioctl attach m)")
hold_at ioctl 2 BLKSSZGET grow m --size 12M
exits 1 "cannot grow.*try 'dmioctl attach m'" grow m --size 16M
let_go
dmioctl attach m
[ "$(blockdev --getsize64 "$dev")" -eq $(( 16 << 20 )) ]

# The resize of a loop device writes its flags back, after a release that has not waited for it.
if [[ $dev == /dev/loop* ]]; then
  hold_at ioctl 4 LOOP_SET_STATUS64 grow m --size 20M
  kill -TERM "$("$builddir/device/device-user" holder "$DMIO_ROOT/run/dmio/m@attach/lock")"
  wait_for grep 1 "/sys/block/${dev##*/}/loop/autoclear"
  let_go
  dmioctl detach m

  dev=$(realpath "$(dmioctl attach m)")
  instance=$(< "/sys/block/${dev##*/}/diskseq")
  hold_at ioctl 4 LOOP_SET_STATUS64 grow m --size 24M
  dmioctl detach --force m 2> said
  ! grep 'cannot be ended' said || die "the device was given up"
  let_go
  wait_for has_no_loop_device
fi
dmioctl detach m
dmioctl stop m
