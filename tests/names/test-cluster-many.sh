#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Three leg servers have many volumes, and each is made by one command.  Prints what one leg server
# needs for them, and how long a takeover of one takes.  An idle one has few threads on its host.
# Also prints how long the lists take, for root also while a replica hangs.
# DMIO_VOLUMES: how many; DMIO_STOPPED: how many more, which are stopped at once.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
! is_root || . "$srcdir/lib/hangs.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"

has_few_threads ()
{
  [ "$(awk '$1 == "Threads:" { print $2 }' "/proc/$(< "$DMIO_ROOT/run/dmio/$1/pid")/status")" -le 6 ]
}

# time_command WHEN COMMAND...
time_command ()
{
  local began=${EPOCHREALTIME/./}
  dmioctl "${@:2}" --json > listed.json
  echo "${*:2}, $1: $(( (${EPOCHREALTIME/./} - began) / 1000 )) ms"
}

volumes=${DMIO_VOLUMES:-20}
stopped=${DMIO_STOPPED:-0}
ulimit -n hard
for m in n s w; do
  boot $m
done
on one
for (( i = 1; i <= volumes; i++ )); do
  dmioctl create v$i --size 1G "$(at n)" "$(at s)" "$(at w)" > /dev/null 2>&1
  ask v$i "write 0 4096 $(( i % 256 ))" flush > /dev/null
done
[ "$(dmioctl list --json "$(at w)" | jq 'map(select(.host)) | length')" -eq "$volumes" ]
echo "$volumes volumes:" "$(grep -E '^(VmRSS|Threads)' "/proc/${named_pid[n]}/status" | xargs)"
[[ $DMIO_PRELOAD = *tsan* ]] || wait_for has_few_threads v1 # that has threads of its own

on two
dmioctl import "$(at s)" > /dev/null
for i in 1 2 3 4 5; do
  began=${EPOCHREALTIME/./}
  dmioctl start v$i --takeover > /dev/null
  ask v$i "read 0 4096 $i" > /dev/null
  echo "takeover and a read: $(( (${EPOCHREALTIME/./} - began) / 1000 )) ms"
  dmioctl stop v$i > /dev/null
done

on one
for (( i = 6; i <= volumes; i++ )); do
  ask v$i "read 0 4096 $(( i % 256 ))" > /dev/null
  dmioctl stop v$i > /dev/null
done

makers=()
for first in 1 2 3 4; do
  for (( i = first; i <= stopped; i += 4 )); do
    dmioctl create stopped$i --size 4M "$(at n)" "$(at s)" "$(at w)" > /dev/null 2>&1
    dmioctl stop stopped$i > /dev/null
  done &
  makers+=($!)
done
wait "${makers[@]}"
time_command "$(( volumes + stopped )) volumes" machine list
time_command "$(( volumes + stopped )) volumes" list
[ "$(jq length listed.json)" -eq $(( volumes + stopped )) ]
if is_root; then
  make_fuse_leg 4K
  mount --bind fuse n/v1
  at_exit "umount -l $tmp/n/v1 2> /dev/null"
  for command in 'machine list' list; do
    hang
    # shellcheck disable=SC2086
    time_command 'as a replica begins to hang' $command
    # shellcheck disable=SC2086
    time_command 'while it hangs' $command
    go_on
    wait_for machine_has n .hanging 0
  done
fi
stop_named n s w
