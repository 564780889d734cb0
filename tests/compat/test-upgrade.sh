#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Three machines of 15858a9, each with a leg server for its leg and one for its copy of the log, are upgraded one at a
# time while a load checks the volume: the host last, and the host first.  Status tells of old leg servers while
# there are any.  Afterwards a blank disk is noticed.
#
# What 43df8f5 has created stays open to it until 'dmioctl upgrade' (U1): see way-back.sh.
#
# DMIO_KINDS: "rolling" for the first part, and the kinds of setups.sh for the second.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=compat/setups.sh
. "$srcdir/compat/setups.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
# shellcheck source=compat/way-back.sh
. "$srcdir/compat/way-back.sh"
set -x

old=15858a9
machines=(north south west)
# 15858a9 may misread a term unless it has parsed some number before it connects: so timeout= is first.
parameters=(timeout=30 log-quorum=majority)
for machine in "${machines[@]}"; do
  parameters+=("$(uri_of "$machine")" "log=$(uri_of "$machine-log")")
done

# blank MACHINE: a new disk.
blank ()
{
  rm -f "$1".img* "$1"-log.img*
  make_regions 16M "$1.img"
  make_regions 32M "$1-log.img"
}

# boot MACHINE RELEASE
boot ()
{
  use_release "$2"
  start_leg "$1"
  start_leg "$1-log"
  use_release "$host_release"
}

# serve RELEASE [PARAMETER...]: on another host, which clients and dmioctl use from now on.
hosts=0
serve ()
{
  host_release=$1 host=host$(( ++hosts ))
  control=$tmp/$host.control uri=$(uri_of $host)
  use_release "$1"
  launch_named $host -U "$tmp/$host.sock" "$DMIO_PLUGIN" "control=$control" "${parameters[@]}" "${@:2}"
  await_named $host || die "$host did not start"
}

is_whole ()
{
  [ "$(status '[.in_sync, .log.copies, .degraded] | join(" ")')" = "3 3 false" ]
}

is_missed ()
{
  [ "$(status '.in_sync == 2 and .log.copies == 2')" = true ]
}

# has_old_servers NUMBER: so many legs and copies of the log.
has_old_servers ()
{
  [ "$(status .old_servers)" -eq "$1" ]
  dmioctl status > status.text
  if [ "$1" -eq 0 ]; then
    ! grep 'older release' status.text || die "status tells of old leg servers"
  else
    grep "^$1 .* older release" status.text
  fi
}

# No request of it may fail, and no connection break.
load_until_told ()
{
  set +x
  until [ -e enough ]; do
    bounded "${crash_load[@]}" -a -c 2 -d 4 -t 2 blocks "$uri" || return
  done
}

upgrade ()
{
  rm -f enough
  start_in_background load_until_told
  kill_named "$1" "$1-log"
  wait_for is_missed
  boot "$1" today
  wait_for is_whole
  touch enough
  end_load
  check_volume -c 2
}

# By today's plugin.  Nothing that was acknowledged is lost.
take_over ()
{
  local before=$host
  start_crash_load -k -a -c 2 -d 4 -t 600
  ! has_ended "$load_pid" || die "the load has ended"
  serve today takeover=yes
  reap_named "$before"
  end_load
  check_volume -c 2
  wait_for is_whole
}

begin ()
{
  local machine
  host_release=$old
  for machine in "${machines[@]}"; do
    blank "$machine"
    boot "$machine" $old
  done
  serve $old init=clean
  rm -f blocks
  start_crash_load -a -t 1
  end_load
}

has_equal_legs ()
{
  cmp -s north.img south.img && cmp -s north.img west.img
}

# Nothing is written here, so the log does not tell what a blank disk lacks.
end_with_blank_disks ()
{
  local machine
  wait_in_sync 120
  has_equal_legs
  cp west.img expected.img

  kill_named north north-log
  blank north
  boot north today
  check_volume -c 2
  wait_for eval 'is_whole && has_equal_legs'

  stop_named $host south south-log
  blank south
  boot south today
  serve today
  check_volume -c 2
  wait_for is_whole
  has_old_servers 0

  stop_named $host
  for machine in "${machines[@]}"; do
    stop_named "$machine" "$machine-log"
    same expected.img "$machine.img"
  done
}

upgrade_host_last ()
{
  local machine
  begin
  for machine in "${machines[@]}"; do
    upgrade "$machine"
  done
  take_over
  has_old_servers 0
  end_with_blank_disks
}

# It needs no second start.
upgrade_host_first ()
{
  local machine left=6
  begin
  take_over
  for machine in "${machines[@]}"; do
    has_old_servers $left
    upgrade "$machine"
    left=$(( left - 2 ))
  done
  has_old_servers 0
  end_with_blank_disks
}

for each in ${DMIO_KINDS:-rolling files machines witness disks}; do
  if [ "$each" = rolling ]; then
    build_release $old
    upgrade_host_last
    upgrade_host_first
  else
    check_way_back "$each"
  fi
done
