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
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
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
  wait_in_sync 120
}

# lose_cache LOG...: a new file has another page cache, as after a power cut.
lose_cache ()
{
  local log
  for log; do
    cp -p "$log" new
    mv new "$log"
  done
}

recovers_without_writing ()
{
  client "${reads[@]}"
  dmioctl rate 0
  wait_in_sync 120
  [ "$(status .written)" -eq 0 ]
  stop_server
}

for integrity in off on; do
  new_mirror integrity=$integrity
  client "${writes[@]}" "kill $server_pid"
  kill_server
  start_mirror a.img b.img resync-rate=64K
  [ "$(status .to_reconcile)" -le $(( count * MiB )) ]
  recovers_without_writing
done

new_mirror
client "${writes[@]}" "kill $server_pid"
kill_server
lose_cache a.img.dmlog b.img.dmlog
start_mirror a.img b.img resync-rate=64K
[ "$(status .to_reconcile)" -gt $(( count * MiB )) ]
recovers_without_writing

start_mirror a.img b.img
dmioctl fail b.img
client "${writes[@]/% 7/ 8}"
[ "$(status '.legs[1].out_of_sync')" -eq $(( count * MiB )) ]
dmioctl add b.img
wait_in_sync 120
[ "$(status .written)" -eq $(( count * 4096 )) ]
holds b.img $(( 2531 * MiB )) 4096 8
stop_server

# Reserved room outlives a partial and a full resync, also in files that have had a trim.
fallocate -l 32M reserved-a
fallocate -l 32M reserved-b
start_mirror reserved-a reserved-b init=clean chunk=1M
client "trim 0 $(( 4 * MiB ))" flush
for option in '' --full; do
  dmioctl fail reserved-b
  client "write "{8388608..15728640..1048576}" 4096 7" flush
  dmioctl add $option reserved-b
  wait_in_sync 120
  [ "$(allocated reserved-b)" -ge $(( 26 * MiB )) ]
done
stop_server

# A server is written in full under the marks; its holes stay, even if it has no request for zeroes.
make_regions $(( 128 * MiB )) c.img
start_remote c nbdkit --filter=nozero file c.img
thin=("${remote_uri[c]}" log=c.dmlog timeout=1)
writes=()
for (( i = 0; i < count; i++ )); do
  writes+=("write $(( i * 1267 % 2048 * 65536 )) 4096 7")
done
start_mirror "${thin[@]}" init=clean chunk=64K
client "${writes[@]}" flush "kill $server_pid"
kill_server
lose_cache c.dmlog
start_mirror "${thin[@]}"
wait_in_sync 120
[ "$(status .written)" -ge $(( count * 4096 )) ]
[ "$(allocated c.img)" -lt $(( 4 * MiB )) ]
stop_server
end_remote c
