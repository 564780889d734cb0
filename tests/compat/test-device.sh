#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Today's dmioctl shows, detaches and cleans up a device that an earlier release serves with nbdfuse.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
requires nbdfuse libnbd-bin
requires pgrep procps
[ ! -e /sys/module/nbd ] || skip "the kernel has an NBD client"
# 0.6.0, and the last commit with nbdfuse.
build_release d8e7ba04
build_release 892747fb
set -x

attach_by ()
{
  use_release "$1"
  link=$(dmioctl attach m)
  use_release today
  dev=$(realpath "$link")
  supervisor=$("$builddir/device/device-user" holder "$DMIO_ROOT/run/dmio/m@attach/lock")
  children=$(pgrep -P "$supervisor")
  nbdfuse=$(pgrep -P "$supervisor" -x nbdfuse)
}
nbdfuse=
# shellcheck disable=SC2016
at_exit 'kill -KILL $nbdfuse'

is_gone ()
{
  local pid

  for pid in $supervisor $children; do
    has_ended "$pid" || return
  done
  [ ! -L "$link" ]
}

dmioctl create m --size 8M legs/a legs/b
dmioctl wait m
block=0
for release in d8e7ba04 892747fb; do
  attach_by $release
  [ "$(status m .device.path)" = "$dev" ]
  [ "$(dmioctl list --json | jq -r '.[].health')" = ok ]
  [ "$(dmioctl attach m)" = "$link" ]
  put "$link" $(( ++block )) 7
  dmioctl detach m
  wait_for is_gone
  holds legs/a $(( block * 4096 )) 4096 7
done

# A stopped nbdfuse keeps a request, whether or not the other processes are there.
for others in stay killed; do
  attach_by 892747fb
  kill -STOP "$nbdfuse"
  put "$dev" 0 8 &
  writer=$!
  wait_for grep '[1-9]$' "/sys/block/${dev##*/}/inflight"
  if [ $others = stay ]; then
    dmioctl detach --force --yes m
  else
    mapfile -t pids < <(grep -vx "$nbdfuse" <<< "$supervisor"$'\n'"$children")
    kill -STOP "${pids[@]}"
    kill -KILL "${pids[@]}"
    for pid in "${pids[@]}"; do
      wait_for has_ended "$pid"
    done
    dmioctl detach --if-dead m
  fi
  wait_for has_ended $writer
  ! wait $writer || die "the write has not failed"
  wait_for is_gone
done

put "$(dmioctl attach m)" 0 9
dmioctl detach m
holds legs/a 0 4096 9
dmioctl stop m
