#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Mirrors that 15858a9 has stored start, and are upgraded, on a file system without a free block (E10).

# shellcheck source=compat/stored.sh
. "$(dirname "$0")/../compat/stored.sh"
set -x

tar -x --no-same-owner -f "$srcdir/compat/stored-15858a9.tar.xz" -C $store
[ -z "$(find $store -type f -newermt now)" ] || skip "the clock is behind the stored files; set it"
mount -o remount,size=$(( $(du -sk $store | cut -f 1) + 1024 ))k $store

brim ()
{
  ! cat /dev/zero >> $store/filler
}

is ()
{
  [ "$(status "$1")" = true ]
}

is_free ()
{
  [[ $(bounded nbdinfo --no-content "$(stored_uri "$1")") != *"in use"* ]]
}

names=(checksums majority-killed)
[ -n "$DMIO_SHORT" ] || names=(clean killed degraded checksums-killed scrub "${names[@]}")
for name in "${names[@]}"; do
  enter 15858a9 "$name"
  line=("$a" "$b")
  brim
  if [ "$name" = majority-killed ]; then
    start_leg_servers
    line=("${majority[@]}")
  fi
  # The new checksums need a little more room: one copy of them has to wait for that.
  for byte in 1 2; do
    [[ $name != checksums* ]] || alter "$a" $(( byte * 8192 )) 0xee
    brim
    start_mirror "${line[@]}" read=first
    client "read $(( byte * 8192 )) 4096 $old_byte" "read $update_at $update_size $new_byte" \
           "write 0 4096 $byte" flush
    wait_for is '.in_sync == 2 and .log.copies == .log.all'
    [ $byte = 2 ] || stop_server
    [[ $name$byte != majority*1 ]] || wait_for is_free a
  done
  rm $store/filler
  wait_in_sync
  stop_server
  cmp -n $size "$a" "$b"
done

# The leg servers get their labels now.
wait_for is_free a
start_mirror "${line[@]}"
is '.legs | all(.labelled)'
stop_server
stop_named "${leg_servers[@]}"
