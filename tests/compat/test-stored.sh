#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# What a release has stored opens whole: the mirrors that make-stored.sh has had earlier releases
# leave behind.  A leg that the log has as stale is named first, and the first leg is read, so a
# server that took it for good would show.

# shellcheck source=compat/stored.sh
. "$(dirname "$0")/stored.sh"
set -x

for archive in "$srcdir"/compat/stored-*.tar.xz; do
  tar -x --no-same-owner -f "$archive" -C $store
done
! is_root || mount_stored 43df8f5 || echo "the file system of 43df8f5 cannot be mounted" >&2
# A leg with a time that is still to come counts as changed.
[ -z "$(find $store -type f ! -name '*.ext4' -newermt now)" ] || skip "the clock is behind the stored files; set it"

update_end=$(( update_at + update_size ))
{
  filled $update_at $old_byte
  filled $update_size $new_byte
  filled $(( size - update_end )) $old_byte
} > volume

is ()
{
  [ "$(status "$1")" = true ]
}

# as_stored FILTER: the status has the same there as that of the old server had.
as_stored ()
{
  [ "$(status "$1 | tojson")" = "$(jq -c "$1" "$dir/status.json")" ]
}

# upgrades: how many lines of the server say that.
upgrades ()
{
  grep -c 'the log is upgraded from format version [12] to 4' "$server_log" || true
}

read_all ()
{
  client "read 0 $update_at $old_byte" "read $update_at $update_size $new_byte" \
         "read $update_end $(( size - update_end )) $old_byte"
}

# M4: also where the format has to be upgraded to be read.
read_stored ()
{
  fingerprint "$dir" > before
  start_mirror "$@" read=first readonly=yes
  as_stored '[.uuid, .size, .chunk_size]'
  read_all
  stop_server
  fingerprint "$dir" | diff before -
}

# open_stored PARAMETER...: it is the same volume, with all its data.  Recovery stands nearly still.
open_stored ()
{
  [[ -n $DMIO_SHORT && $dir != *killed ]] || read_stored "$@"
  start_mirror "$@" read=first resync-rate=1
  as_stored '[.uuid, .size, .chunk_size]'
  [ "$(upgrades)" -eq "$is_upgraded" ]
  read_all
}

recover ()
{
  dmioctl rate none
  wait_in_sync 120
  wait_for is '.log.copies == .log.all'
}

# A leg server notices a moment later that its mirror has gone, and until then admits no other.
leg_servers_are_free ()
{
  local socket text
  for socket in "$dir"/*.sock; do
    [ -S "$socket" ] || continue
    text=$(bounded nbdinfo --no-content "nbd+unix:///?socket=$socket") || return 1
    [[ $text != *"in use"* ]] || return 1
  done
}

# close_stored PARAMETER...: what today's server leaves is whole, and needs no upgrade.
close_stored ()
{
  stop_server
  cmp -n $size volume "$a"
  cmp -n $size volume "$b"
  wait_for leg_servers_are_free
  start_mirror "$@"
  is '.mirrored'
  not_logged upgraded
  stop_server
}

# grow_stored PARAMETER...: the volume outgrows the bitmaps that the release has given its log, and
# each bit there counts.
grow_stored ()
{
  local larger=$(( 5 << 30 ))
  start_mirror "$@"
  truncate -s $larger "$a" "$b"
  dmioctl grow
  is ".size == $larger"
  wait_in_sync
  stop_server
  start_mirror "$@"
  dmioctl fail 1
  client "write $(( larger - 4096 )) 4096 $new_byte" flush
  stop_server
  start_mirror "$@"
  is ".size == $larger and .legs[1].out_of_sync == $chunk"
  client "read $update_at $update_size $new_byte" "read $(( larger - 4096 )) 4096 $new_byte"
  stop_server
  dmioctl log "$a.dmlog" | grep '^log: .*, version 4$'
}

# A block of leg b that the log has as in sync gets other data, and keeps that unless it is copied.
mark ()
{
  alter "$b" 0 0xee
}

mark_is_left ()
{
  holds "$b" 0 4096 0xee
  alter "$b" 0 $old_byte
}

check_clean ()
{
  dmioctl log "$a.dmlog" | grep -F "$(jq -r .uuid "$dir/status.json")"
  open_stored "$b" "$a"
  is '.mirrored and .log.copies == 2'
  not_logged 'recovered|did not end in order'
  close_stored "$a" "$b"
  grow_stored "$a" "$b"
}

# As if the last write had reached only leg a.
check_killed ()
{
  alter "$b" $update_at $old_byte
  open_stored "$a" "$b"
  logged "did not end in order: $update_size of $size bytes"
  recover
  close_stored "$a" "$b"
}

check_degraded ()
{
  holds "$b" $update_at $update_size $old_byte
  mark
  open_stored "$b" "$a"
  is .degraded
  logged "region 1 .* is being recovered: $update_size bytes"
  recover
  mark_is_left
  close_stored "$a" "$b"
}

check_failed_and_killed ()
{
  local logs=("log=$dir/2.dmlog" "log=$dir/1.dmlog")
  mark
  open_stored "$b" "$a" "${logs[@]}"
  is ".legs[1] | .state == \"failed\" and .by_user and .out_of_sync == $update_size"
  dmioctl add 1
  recover
  mark_is_left
  close_stored "$a" "$b" "${logs[@]}"
}

check_half_recovered ()
{
  holds "$b" $(( size - chunk )) $chunk 0
  mark
  open_stored "$b" "$a"
  is ".legs[1].out_of_sync | . > 0 and . <= $size / 2"
  recover
  mark_is_left
  close_stored "$a" "$b"
}

check_small_place ()
{
  alter "$b" $(( size - 4096 )) 0xee
  open_stored "$b" "$a" "log=$dir/place"
  logged "region 1 .* is being recovered: $(status .chunk_size) bytes"
  recover
  holds "$b" $(( size - 4096 )) 4096 0xee
  alter "$b" $(( size - 4096 )) $old_byte
  close_stored "$a" "$b" "log=$dir/place"
  [ "$(stat -c %s "$dir/place")" -eq 5000192 ]
}

# Of two legs, only a checksum from before can tell which is wrong.  Version 1 has those of 496 blocks
# in a page: a block of each rots before the upgrade.  Others do after it, one of them in the update.
check_checksums ()
{
  local block
  for block in 495 496 1025 1919 2047; do
    alter "$a" $(( block * 4096 )) 0xee
  done
  open_stored "$a" "$b"
  (( ! is_upgraded )) || logged 'the checksums are upgraded'
  is '.integrity.copies == 2 and .integrity.to_fill == 0'
  wait_for is '[.legs[].wrong] == [5 * 4096, 0]'
  recover
  close_stored "$a" "$b"

  alter "$a" $update_at 0xee
  alter "$a" $(( size - 8192 )) 0xee
  start_mirror "$a" "$b" read=first
  read_all
  wait_for is '[.legs[].wrong] == [2 * 4096, 0]'
  close_stored "$a" "$b"
}

check_checksums_killed ()
{
  check_checksums
}

check_scrub ()
{
  open_stored "$b" "$a"
  as_stored '.scrub | [.state, .rate_limit, .repair, .now.began]'
  as_stored '.scrub.last | [.began, .ended, .progress, .differences, .different, .repaired]'
  is ".scrub.now.progress >= $(jq .scrub.now.progress "$dir/status.json")"
  is '.scrub.state == "paused" and .scrub.now.progress < 100 and .scrub.last.differences == 1'
  dmioctl scrub resume
  is '.scrub.state != "paused"'
  dmioctl scrub stop
  close_stored "$a" "$b"
}

check_replacing ()
{
  open_stored "$dir/c.img" "$b" "$a"
  as_stored '[.legs[] | [.number, .name, .replaces]]'
  recover
  wait_for is '[.legs[] | [.number, .name]] == [[0, "left"], [1, null]]'
  b=$dir/c.img
  close_stored "$a" "$b"
}

# open_majority: the leg servers still shut out what they did, and the next term is higher.
open_majority ()
{
  local name term
  term=$(jq .term "$dir/status.json")
  start_leg_servers
  for name in "${leg_servers[@]}"; do
    bounded nbdinfo --no-content "$(stored_uri "$name")" | grep -E "dmio-leg term $term\..*-alpha\."
  done
  open_stored "${majority[@]}"
  is ".term > $term and .log.majority and .log.all == 3"
}

close_majority ()
{
  recover
  close_stored "${majority[@]}"
  stop_named "${leg_servers[@]}"
}

check_majority ()
{
  open_majority
  is .mirrored
  close_majority
}

check_majority_killed ()
{
  holds "$b" $update_at $update_size $old_byte
  open_majority
  is .degraded
  logged "region 0 .* is being recovered: $update_size bytes"
  close_majority
}

# open_setup KIND: by its configuration.  A block has rotted on all legs but the last, which only its
# stored checksum can tell.
open_setup ()
{
  local leg
  use_setup "$1"
  switch_on "${members[@]}"
  for leg in "${legs[@]:0:${#legs[@]}-1}"; do
    find_leg "$leg"
    alter "$leg_file" $(( leg_at + size - 8192 )) 0xee
  done
  start_setup
}

start_setup ()
{
  named start vol
  as_stored '[.uuid, .name, .size, .chunk_size, .quorum, .log.majority, [.legs[].labelled]]'
}

close_setup ()
{
  read_all
  recover
  dmioctl scrub start --repair --wait
  is ".health.level == \"ok\" and .integrity.copies == ${#members[@]} and .integrity.lost == 0"
  named stop vol
  legs_hold volume
  switch_off "${members[@]}"
}

check_setup_clean ()
{
  open_setup "$1"
  is '.integrity.to_fill == 0'
  close_setup
}

# On machines, another host goes on.
check_setup_killed ()
{
  use_setup "$1"
  switch_on "${members[@]}"
  find_leg b
  alter "$leg_file" $(( leg_at + update_at )) $old_byte
  ! has_machines || on_host two
  start_setup
  close_setup
}

# Of two members, only the state file knows that b is stale.
check_setup_degraded ()
{
  use_setup "$1"
  switch_on b
  find_leg b
  holds "$leg_file" $(( leg_at + update_at )) $update_size $old_byte
  if [ "$kind" = disks ]; then
    ! named start vol 2> said.text || die "the stale disk is served"
    grep 'vol\.state' said.text
  fi
  switch_on "${members[0]}" "${members[@]:2}"
  start_setup
  close_setup
}

# Each is whole, and an update sends what it has missed.
check_backups ()
{
  local target targets
  use_setup machines
  switch_on a b c vault
  plug usb
  targets=("$dir/copy.img" "$dir/usb" "$(address_of vault)")
  filled $size $old_byte > old-volume
  named examine "$dir/copy.img" | grep -E 'image: +whole'
  named create restored --from "$dir/usb" restored-a.img restored-b.img
  named stop restored
  same old-volume restored-a.img restored-b.img
  named start vol
  as_stored '[.backups[] | [.target, .instant, .whole]] | sort'
  for target in "${targets[@]}"; do
    [ "$(dmioctl backup --full --json "$target" | jq .sent)" -eq $update_size ]
  done
  named stop vol
  switch_off a b c vault
  for target in copy.img usb.disk vault/vol.dmbackup/leg.img; do
    cmp -n $size volume "$dir/$target"
  done
  kind=disks switch_off
}

# Those of 43df8f5 that the short run has.
few='files-clean|disks-degraded|witness-killed|backups'

# check RELEASE NAME...
check ()
{
  local release=$1 name is_upgraded=1
  [ "$release" != 43df8f5 ] || is_upgraded=0 # U1
  for name in "${@:2}"; do
    enter "$release" "$name"
    [[ -z $DMIO_SHORT || $release != 43df8f5 || $name =~ $few ]] || name=left-out
    case $name in
      left-out) ;;
      files-* | disks-* | machines-* | witness-*) "check_setup_${name#*-}" "${name%-*}" ;;
      *) "check_${name//-/_}" ;;
    esac
    rm -r "$dir"
  done
  [ -z "$(ls "$store/$release")" ] || die "no checks for $(ls "$store/$release")"
  ! mountpoint -q "$store/$release" || umount -l "$store/$release"
  rm -rf "${store:?}/$release" "$store/$release.ext4"
}

both=(clean killed degraded failed-and-killed half-recovered)
check 157d0a5 "${both[@]}" small-place
later=("${both[@]}" checksums checksums-killed scrub replacing majority majority-killed)
check 15858a9 "${later[@]}"
mountpoint -q $store/43df8f5 || skip "the mirrors of 43df8f5 need root and loop devices; the others are whole"
check 43df8f5 {files,disks,machines,witness}-{clean,killed,degraded} backups "${later[@]}"
[ -z "$(ls $store)" ] || die "no checks for $(ls $store)"
