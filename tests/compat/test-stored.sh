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

update_end=$(( update_at + update_size ))

# volume_with BYTE: prints the volume, with that in the place of the update.
volume_with ()
{
  filled $update_at $old_byte
  filled $update_size "$1"
  filled $(( size - update_end )) $old_byte
}

# unpack RELEASE
unpack ()
{
  tar -x --no-same-owner -f "$srcdir/compat/stored-$1.tar.xz" -C $store
  [ -d "$store/$1" ] || { is_root && mount_stored "$1"; } ||
    skip "the mirrors from $1 on need root and loop devices; the earlier ones are whole"
  # A leg with a time that is still to come counts as changed.
  [ -z "$(find "$store/$1" -type f -newermt now)" ] || skip "the clock is behind the stored files; set it"
  use_size_of "$1"
  volume_with $new_byte > volume
  volume_with $old_byte > old-volume
}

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
  named examine "$dir/copy.img" | grep -E 'image: +whole'
  named create restored --from "$dir/usb" restored-a.img restored-b.img
  named stop restored
  same old-volume restored-a.img restored-b.img
  rm restored-*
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

# Disk a has lost the first copy of its label, and disk b the second.  Both come back as they were.
check_labels ()
{
  local second=$(( 1 << 20 ))
  use_setup disks
  head -c 512 "$dir/a.disk" > first.label
  dd "if=$dir/b.disk" of=second.label skip=$(( second / 512 )) count=1 status=none
  alter "$dir/a.disk" 0 0
  alter "$dir/b.disk" $second 0
  switch_on a b
  start_setup
  is '.mirrored and .written == 0 and all(.missing_features[]; .feature != "disk-labels")'
  as_stored '.scrub.last | [.began, .ended, .differences]'
  close_setup
  cmp -n 512 first.label "$dir/a.disk"
  cmp -n 512 -i 0:$second second.label "$dir/b.disk"
}

check_upgraded_labels ()
{
  check_labels
}

# exports URI FILE
exports ()
{
  bounded nbdcopy "$1" - | cmp - "$2"
}

# All copies of "old" but the last have rotted, which only their stored digests can tell.
check_setup_snapshots ()
{
  local copy copies
  mapfile -t copies < <(find "$dir" -name 'old.*.img' | sort)
  for copy in "${copies[@]:0:${#copies[@]}-1}"; do
    alter "$copy" 0 0xee
  done
  open_setup "$1"
  wait_for as_stored '.snapshots | [.places, (.list[] | [.name, .id, .state, .size, .copies, .export])]'
  exports "$(named uri vol@old)" old-volume
  exports "$(named uri vol@new)" volume
  read_all
  named snapshot delete torn
  wait_for is '.clients == []'
  named snapshot rollback --yes old
  exports "$uri" old-volume
  client "write $update_at $update_size $new_byte" flush
  close_setup
  same old-volume "${copies[@]}"
}

# The start finishes it.
check_rollback ()
{
  holds "$a" 0 $(( size / 2 )) $other_byte
  on_host one
  start_export
  start_setup
  wait_in_sync
  read_all
  named stop vol
  stop_named a
  cmp volume "$a"
}

# point_has TARGET@POINT BYTE: see volume_with.
point_has ()
{
  local reader
  rm -f served
  "${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" backup serve "$1" > served &
  reader=$!
  servers+=("$reader")
  wait_for test -s served
  exports "$(< served)" <(volume_with "$2")
  stop_servers "$reader"
}

# points_of TARGET FILTER
points_of ()
{
  named backup list --json "$1" | jq -c "map($2)"
}

# has_stored_points TARGET FILE: FILE has the list of the old release.
has_stored_points ()
{
  local fields='[.point, .instant, .file]'
  [ "$(points_of "$1" "$fields")" = "$(jq -c "map($fields)" "$2")" ]
  named backup verify "$1"
  point_has "$1@1" $old_byte
}

# Each target goes on by its stored rule, and its older points outlast the update.
check_points ()
{
  local target vault
  use_setup machines
  switch_on a b c vault
  vault=$(address_of vault)
  has_stored_points "$dir/copy.img" "$dir/file.json"
  has_stored_points "$vault" "$dir/machine.json"
  named backup list "$dir/copy.img" | grep -x 'keep: 4,5h,6d,7w,8m,9y'
  point_has "$dir/torn.img" $old_byte
  start_setup
  as_stored '[.backups[] | [.target, .instant]] | sort'
  [ "$(named backup --json "$dir/copy.img" | jq .sent)" -eq $update_size ]
  named backup scheduled vol
  named backup "$dir/torn.img"
  [ "$(points_of "$dir/copy.img" .point)" = '[1,2,3,4]' ]
  [ "$(points_of "$vault" .point)" = '[2,3,4]' ]
  for target in "$dir/copy.img" "$vault"; do
    point_has "$target@2" $other_byte
    point_has "$target@3" 0
  done
  stop_named vault
  close_setup
  for target in copy.img torn.img vault/vol.dmbackup/leg.img; do
    cmp -n $size volume "$dir/$target"
  done
}

# Host one finds the volume without any machine of its configuration.  Host two knows all machines,
# and tells the leftovers by the log and by a tombstone.
check_drained ()
{
  local fields='map([.address, .id, .added, .drained, .replicas, .leftovers]) | sort'
  use_setup machines
  members=(c d e) legs=(c d e)
  switch_on a b c d e
  on_host two
  named machine list --json --timeout 60 | jq "$fields" | diff - <(jq "$fields" "$dir/machines.json")
  named machine prune --yes
  [ "$(cd "$dir" && echo ?/*/leg.img)" = 'c/vol/leg.img d/vol/leg.img e/vol/leg.img' ]
  switch_off a b c
  on_host one
  named start vol
  read_all
  switch_on c
  close_setup
}

# Both keys are valid, and the change can be finished.
check_keys ()
{
  local file
  open_setup machines
  grep "^$(jq -r .key "$dir/keys.json"):" "$DMIO_ROOT/etc/dmio/key.psk" > new.psk
  DMIO_ROOT=$dir/two named key fetch
  grep -qxFf new.psk "$dir/two/etc/dmio/key.psk"
  named key retire --yes
  for file in "$DMIO_ROOT/etc/dmio/key.psk" "$dir"/{a,b,c}.keys/key.psk; do
    [ "$(cut -d: -f2 "$file" | uniq)" = "$(cut -d: -f2 new.psk)" ]
  done
  close_setup
}

# A flushed block rots on both legs.  Without the journal in memory, that would pass for a write
# (E4).  The journal names its inode, which no archive can keep on a tmpfs.
check_journal ()
{
  use_setup files
  mount_run
  install -D -m 600 "$dir/journal" "$DMIO_ROOT/run/dmio/vol@journal"
  "$python" -c 'import os; os.pwrite(0, os.fstat(0).st_ino.to_bytes(8, "little"), 8)' \
    <> "$DMIO_ROOT/run/dmio/vol@journal"
  alter "$a" $update_at 0xee
  alter "$b" $update_at 0xee
  start_setup
  client "read $update_at 4096 0 EIO" "write $update_at 4096 $new_byte" flush
  read_all
  is '.integrity.unverified == 0'
  named restart vol
  close_setup
  umount -l "$DMIO_ROOT/run"
}

check_settings ()
{
  open_setup files
  as_stored '[.settings.quorum, .settings["resync-rate"], .spares, [.legs[].name]]'
  is ".quorum == 2 and .rate_limit == $(( 7 << 20 ))"
  close_setup
}

# Of these releases, the short run has only the mirrors that match.
declare -A few=(
  [157d0a5]='^(clean|failed-and-killed)'
  [15858a9]='checksums-killed|scrub|majority-killed'
  [43df8f5]='files-clean|disks-degraded|witness-killed|backups'
  [d8e7ba04]='labels|snapshots|rollback|points|drained|keys|journal|settings|disks-degraded'
)

# check RELEASE NAME...
check ()
{
  local release=$1 name is_upgraded=1
  unpack "$release"
  [ ! -e "$store/$release.ext4" ] || is_upgraded=0 # U1
  for name in "${@:2}"; do
    enter "$release" "$name"
    [[ -z $DMIO_SHORT || $name =~ ${few[$release]:-.} ]] || name=left-out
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
  echo "$srcdir/compat/stored-$release.tar.xz" >> checked
}

plain=(clean killed degraded failed-and-killed half-recovered)
later=(scrub replacing majority majority-killed)
created=({files,disks,machines,witness}-{clean,killed,degraded} backups)
check 157d0a5 "${plain[@]}" small-place
check 15858a9 "${plain[@]}" checksums checksums-killed "${later[@]}"
check 43df8f5 "${created[@]}" "${plain[@]}" checksums checksums-killed "${later[@]}"
check d8e7ba04 labels upgraded-labels {files,disks,machines}-snapshots rollback points drained keys \
      journal settings "${created[@]}" "${later[@]}"
printf '%s\n' "$srcdir"/compat/stored-*.tar.xz | diff - <(sort checked) || die "an archive has no checks"
