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
requires mkfs.ext4 e2fsprogs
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

# new_setup NAME KIND: as 'dmioctl create' makes it, with the old data.  It is served, and nothing is
# dirty.
new_setup ()
{
  enter "$release" "$1"
  create_setup "$2" $size
  client "write 0 $size $old_byte" flush
  named stop vol
  named start vol
  wait_in_sync
}

# Each with its configuration and state files.  In the third, leg b has missed the update.
store_setups ()
{
  new_setup "$1-clean" "$1"
  client "$update" flush
  keep_status
  named stop vol
  switch_off "${members[@]}"

  new_setup "$1-killed" "$1"
  keep_status
  client "$update" flush "kill $(host_pid)"
  crash_host
  if has_machines; then kill_named "${members[@]}"; else switch_off; fi

  new_setup "$1-degraded" "$1"
  named stop vol
  take_b_away
  named start vol
  client "$update" flush
  has_status .degraded
  keep_status
  named stop vol
  [ "$kind" != files ] || bring_b_back
  switch_off a c
}

# In a file, on a disk and on a machine.  They have missed the update.
store_backups ()
{
  local target
  new_setup backups machines
  make_regions $(( 2 * size )) "$dir/usb.disk"
  plug usb
  boot_machine vault
  for target in "$dir/copy.img" "$dir/usb" "$(address_of vault)"; do
    named backup "$target"
  done
  client "$update" flush
  keep_status
  named stop vol
  switch_off a b c vault
  kind=disks switch_off
}

[ $# -eq 0 ] || releases=("$@")
for release in "${releases[@]}"; do
  build_release "$release"
  use_release "$release"
  stored=$release
  if [[ $release != 157d0a5 && $release != 15858a9 ]]; then
    stored=$release.ext4
    make_regions 1G "$store/$stored"
    mkfs.ext4 -q -b 4096 -N 2048 -O ^has_journal "$store/$stored"
    mount_stored "$release"
    rmdir "$store/$release/lost+found"
    for kind in files disks machines witness; do
      store_setups $kind
    done
    store_backups
  fi
  store_mirrors
  if [ "$release" = 157d0a5 ]; then
    store_small_place
  else
    store_checksums
    store_scrub
    store_replacement
    store_majority
  fi
  if [ "$stored" != "$release" ]; then
    find "$store/$release" \( -type s -o -name pid \) -delete
    fstrim "$store/$release"
    umount "$store/$release"
  fi
  # The stamps of legs need their times to the nanosecond, which this format has.
  tar -c --xz --format=posix --pax-option=delete=atime,delete=ctime --sparse --sort=name \
      --numeric-owner --owner=0 --group=0 -f "$srcdir/compat/stored-$release.tar.xz" \
      -C $store "$stored"
done
