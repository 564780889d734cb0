#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# make-stored.sh COMMIT...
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

end_setup ()
{
  keep_status
  named stop vol
  switch_off "${members[@]}" "$@"
}

# Disks with both copies of the label: new ones, and those of 43df8f5 after an upgrade.
store_labels ()
{
  new_setup labels disks
  client "$update" flush
  dmioctl scrub start --wait
  end_setup

  build_release 43df8f5
  use_release 43df8f5
  new_setup upgraded-labels disks
  named stop vol
  use_release "$release"
  named start vol
  named upgrade --yes vol
  client "$update" flush
  dmioctl scrub start --wait
  end_setup
}

# The snapshot "old" lacks the update, "new" has it, and a crash has interrupted "torn".
store_snapshots ()
{
  local place=()
  new_setup "$1-snapshots" "$1"
  dmioctl set reconnect-window=0
  if [ "$kind" = disks ]; then
    mkdir "$dir/kept"
    place=(--dir "$dir/kept")
  fi
  named snapshot create "${place[@]}" old
  named snapshot create deleted
  client "$update" flush
  named snapshot create new
  named snapshot delete deleted
  ! named snapshot create --exec "[ \$1 = freeze ] || kill -KILL $(host_pid)" torn ||
    die "the snapshot was finished before the kill; try again"
  crash_host
  ! has_machines || wait_for named start vol
  named start vol
  wait_in_sync
  has_status '[.snapshots.list[].state] == ["whole", "whole", "incomplete"]'
  end_setup
}

# The only leg is a plain export, so the host has the log.  It has refused the writes of a rollback.
store_rollback ()
{
  new_files rollback
  rm "$b"
  mkdir "$dir/kept"
  on_host one
  start_export
  named create vol "$(stored_uri a),timeout=1"
  dmioctl set reconnect-window=0
  client "write 0 $size $old_byte" "$update" flush
  wait_in_sync
  named snapshot create --dir "$dir/kept" good
  client "write 0 $(( size / 2 )) $other_byte" flush
  touch "$tmp/failing"
  ! named snapshot rollback --yes good || die "the rollback has ended"
  has_status '.snapshots.rollback == "good"'
  keep_status
  crash_host
  stop_named a
  rm "$tmp/failing"
}

# A file and a machine have three points: the old data, other data in the place of the update, and
# a hole there.  The update has reached half of its place in torn.img, which had the old data.
store_points ()
{
  local request
  new_setup points machines
  boot_machine vault
  printf 'target=%s\nkeep=3\n' "$(address_of vault)" > "$DMIO_ROOT/etc/dmio/vol.backup"
  named backup "$dir/torn.img"
  for request in flush "write $update_at $update_size $other_byte" "zero $update_at $update_size"; do
    client "$request" flush
    named backup --keep 4,5h,6d,7w,8m,9y "$dir/copy.img"
    named backup scheduled vol
  done
  client "$update" flush
  ! bounded prlimit --core=0 --fsize=$(( update_at + chunk )) "$DMIOCTL" backup "$dir/torn.img" ||
    die "the backup has ended"
  holds "$dir/torn.img" $update_at $chunk $new_byte
  named backup list --json "$dir/copy.img" > "$dir/file.json"
  named backup list --json "$(address_of vault)" > "$dir/machine.json"
  end_setup vault
}

# Host two has drained a and b to d and e, which host one knows only from its file of voters.  The
# volume "gone" was destroyed while a was off.
store_drained ()
{
  new_setup drained machines
  switch_on d e
  on_host two
  named machine add "$(address_of d)" "$(address_of e)" "${specs[@]}"
  named create gone --size 1M "${specs[@]}"
  named stop gone
  named machine drain "$(address_of b)" --to "$(address_of e)"
  kill_named a
  named destroy --data --yes gone
  named machine drain "$(address_of a)" --to "$(address_of d)"
  switch_on a
  on_host one
  wait_for grep -F d.sock "$DMIO_ROOT/var/lib/dmio/vol.voters"
  client "$update" flush
  DMIO_ROOT=$dir/two named machine list --json --timeout 60 > "$dir/machines.json"
  end_setup d e
}

# In the middle of a change of the key: host two has only the older one.
store_keys ()
{
  local member
  new_setup keys machines
  named stop vol
  switch_off a b c
  for member in a b c; do
    install -D -m 600 "$dir/key.psk" "$dir/$member.keys/key.psk"
  done
  switch_on a b c
  named start vol
  named key rotate --json > "$dir/keys.json"
  client "$update" flush
  end_setup
}

# The first half of the update is flushed, and only the journal in memory knows the second.
store_journal ()
{
  enter "$release" journal
  mount_run
  new_setup journal files
  keep_status
  client "write $update_at $chunk $new_byte" flush \
         "write $(( update_at + chunk )) $chunk $new_byte" "kill $(host_pid)"
  crash_host
  cp "$DMIO_ROOT/run/dmio/vol@journal" "$dir/journal"
  umount -l "$DMIO_ROOT/run"
}

# The log has settings, the name of a leg and a spare.  The configuration overrides one setting.
store_settings ()
{
  new_setup settings files
  dmioctl set quorum=2
  dmioctl set resync-rate=5M
  dmioctl rename 0 left
  dmioctl spare add --create "$dir/spare.img"
  echo resync-rate=7M >> "$DMIO_ROOT/etc/dmio/vol.conf"
  named restart vol
  client "$update" flush
  end_setup
}

store_since_d8e7ba04 ()
{
  local each
  store_labels
  for each in files disks machines; do
    store_snapshots $each
  done
  store_rollback
  store_points
  store_drained
  store_keys
  store_journal
  store_settings
}

[ $# -gt 0 ] || die "name the commits whose archives are to be made"
for release in "$@"; do
  build_release "$release"
  use_release "$release"
  use_size_of "$release"
  stored=$release
  if [[ $release != 157d0a5 && $release != 15858a9 ]]; then
    stored=$release.ext4
    make_regions 1G "$store/$stored"
    mkfs.ext4 -q -b 4096 -N 2048 -O ^has_journal "$store/$stored"
    mount_stored "$release"
    rmdir "$store/$release/lost+found"
    [ "$release" = 43df8f5 ] || store_since_d8e7ba04
    for kind in files disks machines witness; do
      store_setups $kind
    done
    store_backups
  fi
  [ "$release" = d8e7ba04 ] || store_mirrors
  if [ "$release" = 157d0a5 ]; then
    store_small_place
  else
    [ "$release" = d8e7ba04 ] || store_checksums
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
