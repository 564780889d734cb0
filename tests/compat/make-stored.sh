#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# make-stored.sh [COMMIT...]
#
# Makes stored-COMMIT.tar.xz beside this script, for test-stored.sh: small mirrors as that commit
# leaves them, each with the last status of its server.  Run it like a test, in the directory
# "tests" of a build tree.  An archive is made once, when its release is, and is never made again
# to get a test to pass.

# shellcheck source=compat/stored.sh
. "$(dirname "$0")/stored.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
requires hostname hostname
hostname alpha
set -x

update="write $update_at $update_size $new_byte"

# new_files NAME [SIZE]
new_files ()
{
  enter "$release" "$1"
  mkdir -p "$dir"
  make_regions "${2:-$size}" "$a" "$b"
}

# begin PARAMETER...: a new mirror with the old data.  It is served, and nothing is dirty.
begin ()
{
  start_mirror "$@" init=clean "chunk=$chunk"
  client "write 0 $size $old_byte" flush
  wait_in_sync 120
  stop_server
  start_mirror "$@"
}

keep_status ()
{
  dmioctl status --json > "$dir/status.json"
}

update_and_stop ()
{
  client "$update" flush
  keep_status
  stop_server
}

update_and_crash ()
{
  keep_status
  client "$update" flush "kill $server_pid"
  kill_server
}

has_status ()
{
  [ "$(status "$1")" = true ]
}

store_mirrors ()
{
  new_files clean
  begin "$a" "$b"
  update_and_stop

  new_files killed
  begin "$a" "$b"
  update_and_crash

  new_files degraded
  begin "$a" "$b"
  stop_server
  start_mirror "$a" degraded=yes
  update_and_stop

  new_files failed-and-killed
  begin "$a" "$b" "log=$dir/1.dmlog" "log=$dir/2.dmlog"
  dmioctl fail 1
  update_and_crash

  new_files half-recovered
  start_nbdkit file "$a"
  client "write 0 $size $old_byte" "$update" flush
  stop_server
  start_mirror "$a" "$b" init=sync "chunk=$chunk" resync-rate=1M
  wait_for has_status ".legs[1].out_of_sync <= $size / 2"
  keep_status
  stop_server
  ! cmp "$a" "$b" || die "the recovery has ended"
}

# The largest log that default chunks give, in a place of 5 MB.
store_small_place ()
{
  new_files small-place 1T
  make_regions 5000192 "$dir/place"
  start_mirror "$a" "$b" "log=$dir/place" init=clean
  client "write 0 $size $old_byte" flush
  stop_server
  start_mirror "$a" "log=$dir/place" degraded=yes
  update_and_stop
}

store_checksums ()
{
  new_files checksums
  begin "$a" "$b" integrity=on
  update_and_stop

  new_files checksums-killed
  begin "$a" "$b" integrity=on
  update_and_crash
}

# One scrub has found a block that differs, which is right again; the next is paused.
store_scrub ()
{
  new_files scrub
  begin "$a" "$b"
  client "$update" flush
  alter "$b" $(( size / 2 )) 0xee
  dmioctl scrub start
  wait_for has_status '.scrub.last.differences == 1'
  alter "$b" $(( size / 2 )) $old_byte
  dmioctl scrub start --repair --rate 1M
  wait_for has_status '.scrub.now.progress > 0'
  dmioctl scrub pause
  keep_status
  stop_server
}

store_replacement ()
{
  new_files replacing
  make_regions $size "$dir/c.img"
  begin "$a,name=left" "$b"
  dmioctl pause
  dmioctl replace 1 "$dir/c.img"
  update_and_stop
}

# In the second, leg b and the copy z have missed the update.
store_majority ()
{
  local name
  for name in majority majority-killed; do
    new_files $name
    make_regions 1M "$dir"/{x,y,z}.img
    start_leg_servers
    begin "${majority[@]}"
    if [ $name = majority ]; then
      update_and_stop
      stop_named "${leg_servers[@]}"
    else
      kill_named b z
      wait_for eval "client '$update' flush"
      update_and_crash
      kill_named a x y
    fi
    rm -f "$dir"/*.sock
  done
}

[ $# -eq 0 ] || releases=("$@")
for release in "${releases[@]}"; do
  build_release "$release"
  use_release "$release"
  store_mirrors
  if [ "$release" = 157d0a5 ]; then
    store_small_place
  else
    store_checksums
    store_scrub
    store_replacement
    store_majority
  fi
  # The stamps of legs need their times to the nanosecond, which this format has.
  tar -c --xz --format=posix --pax-option=delete=atime,delete=ctime --sparse --sort=name \
      --numeric-owner --owner=0 --group=0 -f "$srcdir/compat/stored-$release.tar.xz" \
      -C $store "$release"
done
