#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Under a load, snapshots and backups are made between kills, power cuts and full disks.  Each point
# that was ever called whole, and is not pruned, is a prefix of the load, as read by qemu-img alone.
# DMIO_POINTS says how many of each kind, and DMIO_CASES where.

# shellcheck disable=SC2016  # $1 is for --exec
# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
is_root || skip "loop devices need root"
requires_python_nbd
requires mkfs.xfs xfsprogs
requires mkfs.btrfs btrfs-progs
set -x

RANDOM=${DMIO_SEED:-1}
points=${DMIO_POINTS:-25}
sequence=(/usr/bin/python3 "$srcdir/backup/sequence.py")
at_exit "touch $(printf %q "$tmp/state.stop")"

stop_load ()
{
  touch state.stop
  wait_for has_ended "$writer"
}

# A fault may have cost writes that were not flushed.
start_load ()
{
  rm -f state.*
  "${sequence[@]}" write "$(dmioctl uri m)" state &
  writer=$!
  bounded "${sequence[@]}" lap state
}

# is_prefix FILE FORMAT ATTEMPT
is_prefix ()
{
  bounded qemu-img convert -f "$2" -O raw "$1" "$memory/point"
  "${sequence[@]}" check "$memory/point" "at/$3.freeze" "at/$3.thaw"
}

# check_points LAST: all are still there, and the LAST ones of each kind are right.
check_points ()
{
  local name number file
  dmioctl snapshot list --json m > list.json
  jq -r '.[] | select(.state == "whole") | .name' list.json > now
  [ -z "$(comm -23 <(sort snapshots) <(sort now))" ] || die "a snapshot is lost"
  made=$((made + $(wc -l < now) - $(wc -l < snapshots)))
  for name in $(tail -n "$1" now); do
    for file in "${legs[@]}"; do
      is_prefix "$file.dmpoints/$name".*.img raw "$name"
    done
  done
  for name in $(jq -r '.[] | select(.state == "incomplete") | .name' list.json) $(head -n -3 now); do
    dmioctl snapshot delete "$name"
  done
  tail -n 3 now > snapshots

  dmioctl backup list --json "$target" | jq -r '.[] | "\(.point) \(.file // "")"' > now
  number=$(tail -n 1 now | cut -d' ' -f1)
  ((number >= ${#attempts[@]})) || die "the newest point is lost"
  [ "$(tail -n 4 now | cut -d' ' -f1)" = "$(seq "$number" | tail -n 4)" ] || die "a point is lost"
  : "${attempts[number]:=b$round}"
  [ "$case" != machines ] || { kill_named vault; boot vault; } # it locks the image
  while read -r number file; do
    is_prefix "$image${file:+.dmpoints/$file}" "$([ -z "$file" ] && echo raw || echo qcow2)" \
      "${attempts[number]}"
  done < <(tail -n "$1" now)
}

is_unmounted ()
{
  umount "$1" 2> /dev/null
}

# cut_power DIRECTORY...: what has not reached their disks is lost.
cut_power ()
{
  local each
  for each; do
    pull_disk "$(findmnt -no SOURCE "$each")"
  done
  kill -KILL "${commands[@]}" || :
  [ "$case" = machines ] || crash_server
  for each; do
    [ "$case" != machines ] || kill_named "$each"
    wait_for is_unmounted "$each"
    mount -o loop "$each.disk" "$each"
    [ "$case" != machines ] || boot "$each"
  done
}

# attempt FAULT
attempt ()
{
  local pid victim=${disks[RANDOM % ${#disks[@]}]}
  if [ "$1" = full ]; then
    fallocate -l $(($(df -B1 --output=avail "$victim" | tail -n 1) - RANDOM % 20 * 1048576)) \
      "$victim/filler" || :
  fi
  "${no_aslr[@]}" "$DMIOCTL" snapshot create --exec "cp state at/s$round.\$1" "s$round" &
  commands=($!)
  "${no_aslr[@]}" "$DMIOCTL" backup --keep 4 --exec "cp state at/b$round.\$1" "$target" &
  commands+=($!)
  [ "$1" = none ] || sleep "0.$((RANDOM % 3))$((RANDOM % 10))"
  case $1 in
    dmioctl) kill -KILL "${commands[@]}" || : ;;
    server) crash_server ;;
    power) if [ "$case" = machines ]; then cut_power "$victim"; else cut_power "${disks[@]}"; fi ;;
  esac
  for pid in "${commands[@]}"; do
    wait_for has_ended "$pid"
    wait "$pid" || [ "$1" != none ]
  done
  rm -f "$victim/filler"
}

is_settled ()
{
  dmioctl snapshot list --json m | jq -e "all(.state == \"incomplete\" or
    (.state == \"whole\" and .copies == ${#legs[@]}))"
}

faults=(dmioctl server power full)
on here
for case in ${DMIO_CASES:-ext4 xfs btrfs machines}; do
  mkdir at
  if [ "$case" = machines ]; then
    disks=(x y z vault) legs=({x,y,z}/m/leg.img) target=$(at vault) image=vault/m.dmbackup/leg.img
    for disk in "${disks[@]}"; do
      mount_new "$disk" 300M ext4
      boot "$disk"
    done
    dmioctl create m --size 18M "$(at x)" "$(at y)" "$(at z)"
  else
    disks=("$case" "$case-usb") legs=("$case"/{a,b}) target=$case-usb/image image=$target
    mount_new "$case" 500M "$case"
    mount_new "$case-usb" 400M "$case"
    dmioctl create m --size 18M "${legs[@]}"
  fi
  head -c 24 /dev/zero > state
  : > snapshots
  attempts=() made=0
  start_load
  for ((round = 0; made < points || ${#attempts[@]} < points; round++)); do
    if ((round % 3 < 2)); then
      attempt none
      kill -STOP "$writer"
      check_points 1
      kill -CONT "$writer"
      continue
    fi
    attempt "${faults[round / 3 % 4]}"
    stop_load
    # The thaw of a killed command may come before the instant.
    cp state "at/s$round.thaw"
    dmioctl start m
    dmioctl wait
    wait_for is_settled
    check_points 9
    start_load
  done
  stop_load
  check_points 9
  echo "$case: $made snapshots and ${#attempts[@]} backups, with $((round / 3)) faults"
  dmioctl destroy m
  rm -r at
  for disk in "${disks[@]}"; do
    [ "$case" != machines ] || stop_named "$disk"
  done
done
