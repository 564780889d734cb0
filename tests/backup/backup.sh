# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh
#
# What the tests of backups share.  Sourced after functions.sh.  The mirror is called m.

# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires qemu-io qemu-utils
export TMPDIR=$tmp

# change COMMAND...: of qemu-io.
change ()
{
  bounded qemu-io -f raw -t writeback "${@/#/-c}" "$(dmioctl uri m)" > /dev/null
}

# sends KIB ARGUMENT...: a backup succeeds, and has sent so much.
sends ()
{
  dmioctl -m m backup --json "${@:2}" > result.json
  [ "$(jq '.sent / 1024' result.json)" -eq "$1" ]
}

# is_current FILE: it begins with all of the volume.
is_current ()
{
  bounded nbdcopy "$(dmioctl uri m)" volume.copy
  cmp -n "$(stat -c %s volume.copy)" volume.copy "$1"
}

crash_server ()
{
  local pid
  pid=$(< "$DMIO_ROOT/run/dmio/m/pid")
  kill -KILL "$pid"
  wait_for has_ended "$pid"
}

# scribble FILE OFFSET
scribble ()
{
  printf scribble | dd "of=$1" bs=1 "seek=$2" conv=notrunc,fsync status=none
}

# decay FILE OFFSET: the medium changes by itself, so the times stay.
decay ()
{
  touch -r "$1" stamp
  scribble "$1" "$2"
  touch -r stamp "$1"
}

# As refused, but one new file tells the next backup of the rot.
refused_for_rot ()
{
  local before mark='^> .*/m@[0-9a-f]+\.damaged 0$'
  before=$(inventory)
  exits 1 "$@"
  ! diff <(echo "$before") <(inventory) > changes || die "the rot is not marked"
  [[ $(wc -l < changes) -eq 2 && $(tail -n 1 changes) =~ $mark ]]
}

# restores SOURCE FILE [OPTION...]: 'create --from SOURCE' gives these bytes.
restores ()
{
  dmioctl create restored --from "$1" "${@:3}" restored.img
  cmp "$2" restored.img
  dmioctl destroy --data --yes restored
}

# snapshot_is NAME FILE: so the server of m serves it.
snapshot_is ()
{
  bounded qemu-img compare -f raw -F raw "$(dmioctl uri "m@$1")" "$2"
}

# snapshots_are TEXT: the name, state and copies of each.
snapshots_are ()
{
  [ "$(dmioctl snapshot list --json m | jq -r '.[] | .name, .state, .copies' | xargs)" = "$1" ]
}

has_problem ()
{
  status m '.health.problems[].cause' | grep -x "$1"
}

# mount_new DIRECTORY SIZE TYPE: a file system in DIRECTORY.disk.
mount_new ()
{
  make_regions "$2" "$1.disk"
  "mkfs.$3" -q "$1.disk"
  mkdir "$1"
  mount -o loop "$1.disk" "$1" || skip "this machine cannot mount $3"
  at_exit "umount -l $(printf %q "$tmp/$1")"
}

# spoil_record FILE: and its duplicate.  The volume has a snapshot "precious".
spoil_record ()
{
  local offsets offset
  offsets=$(grep -abo precious "$1" | cut -d: -f1)
  for offset in $offsets; do
    scribble "$1" "$offset"
  done
}

# points_of TARGET: their numbers, in one line.
points_of ()
{
  dmioctl backup list --json "$1" | jq '.[].point' | xargs
}

# count_events PATTERN
count_events ()
{
  dmioctl -m m events --since 0 --timeout 0 | grep -c -- "$1" || :
}

# serve_point SOURCE: until end_serving, at the URI in the file "served".
serve_point ()
{
  rm -f served
  "${with_nbdkit[@]}" "${no_aslr[@]}" "$DMIOCTL" backup serve "$1" > served &
  serving=$!
  wait_for test -s served
}

end_serving ()
{
  kill "$serving"
  wait "$serving"
}

# killed_at CALL N ARGUMENT...: false if dmioctl succeeds before its Nth such system call.
killed_at ()
{
  local result=0
  ASAN_OPTIONS=detect_leaks=0 bounded strace -f -o /dev/null -e "trace=$1" \
    -e "inject=$1:signal=KILL:when=$2" "${no_aslr[@]}" "$DMIOCTL" "${@:3}" || result=$?
  ((result == 0 || result == 137)) || die "dmioctl has failed"
  ((result == 137))
}
