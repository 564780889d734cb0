#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Writes all over a large volume make the log mark wide spans (P4).  That costs nothing after kill -9
# or when a leg returns, and loses nothing when the log's page cache is gone.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd

MiB=$(( 1 << 20 ))
chunks=4096
count=300
writes=()
reads=()
for (( i = 0; i < count; i++ )); do
  writes+=("write $(( i * 2531 % chunks * MiB )) 4096 7")
  reads+=("read $(( i * 2531 % chunks * MiB )) 4096 7")
done
set -x

new_mirror ()
{
  rm -f ./*.img ./*.dm*
  make_regions $(( chunks * MiB )) a.img b.img
  start_mirror a.img b.img init=clean "$@"
  wait_in_sync
}

for integrity in off on; do
  new_mirror integrity=$integrity
  client "${writes[@]}" "kill $server_pid"
  kill_server
  start_mirror a.img b.img resync-rate=64K
  [ "$(status .to_reconcile)" -le $(( count * MiB )) ]
  client "${reads[@]}"
  dmioctl rate 0
  wait_in_sync
  [ "$(status .written)" -eq 0 ]
  stop_server
done

# Copies of the log in new files have another page cache, as after a power cut.
new_mirror
client "${writes[@]}" "kill $server_pid"
kill_server
for log in a.img.dmlog b.img.dmlog; do
  cp -p $log new
  mv new $log
done
start_mirror a.img b.img resync-rate=64K
[ "$(status .to_reconcile)" -gt $(( count * MiB )) ]
client "${reads[@]}"
dmioctl rate 0
wait_in_sync
[ "$(status .written)" -eq 0 ]
stop_server

start_mirror a.img b.img
dmioctl fail b.img
client "${writes[@]/% 7/ 8}"
[ "$(status '.legs[1].out_of_sync')" -eq $(( count * MiB )) ]
dmioctl add b.img
wait_in_sync
[ "$(status .written)" -eq $(( count * 4096 )) ]
holds b.img $(( 2531 * MiB )) 4096 8
stop_server
