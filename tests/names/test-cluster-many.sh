#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Three leg servers have many volumes, and each is made by one command.  Prints what one leg server
# needs for them, and how long a takeover of one takes.  An idle one has few threads on its host.
# DMIO_VOLUMES: how many.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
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

volumes=${DMIO_VOLUMES:-20}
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
wait_for has_few_threads v1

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
stop_named n s w
