#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# 200 mirrors, of which some hang and some are stopped: list, --check and metrics over HTTP cover all.
# The time of list is printed.  It waits for all servers at once, which the bound here shows on any machine.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires curl curl
requires python3 python3
count=${DMIO_MIRRORS:-200}
[ -z "$DMIO_PRELOAD" ] || count=${DMIO_MIRRORS:-40}     # a sanitizer makes each answer ten times as slow

for (( i = 0; i < count; i++ )); do
  dmioctl create "m$i" --size 1M "legs/$i-a" "legs/$i-b" > /dev/null 2> create.log
done

# timed_list WHAT
timed_list ()
{
  local begun=${EPOCHREALTIME/./} msec
  dmioctl list > list.text
  msec=$(( (${EPOCHREALTIME/./} - begun) / 1000 ))
  echo "list of $count mirrors, $1: $msec ms; $(grep -c ' running ' list.text) have answered"
  [ "$(wc -l < list.text)" -eq $(( count + 1 )) ]
  [ $msec -lt 5000 ]
}

timed_list 'all running'
dmioctl status --check
for i in {0..19}; do
  signal_server STOP "m$i"
done
dmioctl stop m20
timed_list '20 hanging'
set -x
[ "$(grep -cE '^m1?[0-9] +silent' list.text)" -eq 20 ]
exits 2 "m20 is not running.* $(( count - 21 )) of $count mirrors ok" status --check

port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
"${no_aslr[@]}" "$DMIOCTL" metrics --listen "$port" &
exporter=$!
servers+=("$exporter")
wait_for curl -s --noproxy '*' -o /dev/null "http://127.0.0.1:$port/"
curl -sf --noproxy '*' --max-time 60 "http://127.0.0.1:$port/metrics" > metrics.text
[ "$(grep -c '^dmio_up{.*} 0$' metrics.text)" -eq 21 ]
[ "$(grep -c '^dmio_health{mirror=.*} 0$' metrics.text)" -eq $(( count - 21 )) ]
end_by_signal "$exporter"

set +x
for i in {0..19}; do
  signal_server CONT "m$i"
done
for (( i = 0; i < count; i++ )); do
  dmioctl destroy "m$i" > /dev/null
done
