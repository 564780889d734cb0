# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash
# shellcheck disable=SC2154  # the variables of functions.sh
#
# What the tests of whole disks share.  Sourced after functions.sh.  The disk NAME is the file NAME.disk; while it is
# plugged in, it is the loop device ${dev[NAME]}.  These have high numbers and are removed when they are unplugged, so no
# other test gets a name that this one has given up.  The mirror is "m", unless a function takes its name.

# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
is_root || skip "loop devices need root"
requires losetup mount
requires blkid util-linux
requires_python_nbd
[ -w /dev/loop-control ] || skip "this machine has no loop devices"

declare -A dev sector_size sealed
disk_size=96M

# The test holds a lock on its range of numbers until it ends.
mkdir -p /run/lock/dmio-tests
for (( next_loop = 10000; ; next_loop += 1000 )); do
  [ $next_loop -lt 200000 ] || die "other tests hold all locks in /run/lock/dmio-tests; wait for them"
  exec {range_lock}> "/run/lock/dmio-tests/loop$next_loop"
  ! flock --nonblock $range_lock || break
  exec {range_lock}>&-
done
# 'losetup -f' takes the lowest free device.  Without these, that could be one that is just being unplugged.
"$python" -S "$srcdir/disks/loop.py" add /dev/loop{0..47}

#-----------------------------------------------------------------------
# Disks

# plug NAME [DEVICE]: under that name, or else under one that no disk has had.
plug ()
{
  local device=${2:-}
  while [ -z "$device" ] || { [ $# -eq 1 ] && [ -e "$device" ]; }; do
    device=/dev/loop$(( next_loop++ ))
  done
  losetup --partscan --sector-size "${sector_size[$1]:-512}" "$device" "$1.disk"
  dev[$1]=$device
}

# unplug NAME...: returns when nobody has them open any more.
unplug ()
{
  local name
  for name; do
    losetup -d "${dev[$name]}"
    wait_for "$python" -S "$srcdir/disks/loop.py" remove "${dev[$name]}" || die "$name is kept open"
    unset "dev[$name]"
  done
}

# pull NAME: while it may be in use.
pull ()
{
  pull_disk "${dev[$1]}"
  unplug "$1"
}

# The same while no checkpoint is due.  One that is under way rightly warns of the log copy, too.
pull_idle ()
{
  dmioctl restart m
  is_whole
  pull "$1"
}

unplug_all ()
{
  end_named_servers
  unplug "${!dev[@]}"
}
at_exit '(patience=10 unplug_all)'

# new_disks NAME...: blank, and plugged in.
new_disks ()
{
  local name
  for name; do
    make_regions "$disk_size" "$name.disk"
    plug "$name"
  done
}

# new_stranger NAME: a disk with data that has no signature, wherever a member has a label or a log.
new_stranger ()
{
  random_file "$1.disk" $(( 5 << 20 ))
  truncate -s "$disk_size" "$1.disk"
  head -c 1M /dev/urandom >> "$1.disk"
}

# copy_disk NAME COPY
copy_disk ()
{
  cp --sparse=always "$1.disk" "$2.disk"
}

# enlarge SIZE NAME...
enlarge ()
{
  local name
  for name in "${@:2}"; do
    truncate -s "$1" "$name.disk"
    losetup --set-capacity "${dev[$name]}"
  done
}

# zero_sectors NAME SECTOR COUNT
zero_sectors ()
{
  dd if=/dev/zero "of=${dev[$1]}" seek="$2" count="$3" oflag=direct status=none
}

# The time also shows a write that has changed nothing.
state_of_disk ()
{
  [ -z "${dev[$1]:-}" ] || blockdev --flushbufs "${dev[$1]}"
  echo "$(stat -c %y "$1.disk") $(cksum < "$1.disk")"
}

# seal NAME...; are_untouched NAME...: since then.
seal ()
{
  local name
  for name; do
    sealed[$name]=$(state_of_disk "$name")
  done
}

are_untouched ()
{
  local name
  for name; do
    [ "$(state_of_disk "$name")" = "${sealed[$name]}" ] || die "the disk $name was written"
  done
}

# label_of NAME: a checksum of both copies and the partition tables.
label_of ()
{
  { head -c 24K "$1.disk"; dd "if=$1.disk" skip=2048 count=8 status=none; tail -c 24K "$1.disk"; } | cksum
}

# has_table NAME TYPE: of partitions, and blkid finds nothing else.
has_table ()
{
  [ "$(blkid -p -o value -s TYPE -s PTTYPE "${dev[$1]}")" = "$2" ]
}

#-----------------------------------------------------------------------
# The mirror

# write_new FILE [MIRROR]: the volume begins with new data, which that file gets, too.
write_new ()
{
  random_file "$1" $(( 1 << 20 ))
  bounded nbdcopy --flush "$1" "nbd+unix:///?socket=$DMIO_ROOT/run/dmio/${2:-m}.sock"
}

# create_on NAME...: the mirror, with the defaults, and with the file "data" on it.
create_on ()
{
  local name devices=()
  for name; do
    devices+=("${dev[$name]}")
  done
  dmioctl create m "${devices[@]}"
  write_new data
  is_whole
}

# start_over: no mirror, disk or file is left.
start_over ()
{
  unplug_all
  rm -rf -- *.disk "${DMIO_ROOT:?}"/* "${memory:?}"/* legs/*
  make_root
  sector_size=()
}

# disks_hold FILE NAME...: their legs begin with that.
disks_hold ()
{
  local name
  for name in "${@:2}"; do
    cmp -n "$(stat -c %s "$1")" -i "0:$(dmioctl examine --json "${dev[$name]}" | jq .leg.data_offset)" "$1" "$name.disk"
  done
}

# shows FILTER VALUE: in the status.
shows ()
{
  [ "$(status m "$1")" = "$2" ]
}

# has_causes CAUSE...: of ill health, in the order of the alphabet, and no others.
has_causes ()
{
  shows '[.health.problems[].cause] | unique | join(" ")' "$*"
}

is_whole ()
{
  dmioctl -m m wait --timeout "$patience"
  wait_for has_causes
}

# events FILTER: of jq, on the list of all events of the server.
events ()
{
  dmioctl -m m events --since 0 --timeout 0 | jq -rs "$1"
}

# has_told EVENT [REGEXP]: exactly once, with such a message.
has_told ()
{
  [ "$(events "map(select(.event == \"$1\" and (.message | test(\"${2:-}\")))) | length")" -eq 1 ]
}

# has_warned EVENT...: of these, in the order of the alphabet, and of nothing else.
has_warned ()
{
  events '.[] | select(.warning).message'
  [ "$(events 'map(select(.warning).event) | sort | join(" ")')" = "$*" ]
}

# new_weak_disk NAME: its bytes are in the file 'medium', and its bad sectors in 'map' (bad-sectors.c).
new_weak_disk ()
{
  requires nbdfuse libnbd-bin
  [ -w /dev/fuse ] || skip "this machine has no FUSE"
  ${DMIO_CC:-cc} -shared -fPIC -o bad-sectors.so "$srcdir/disks/bad-sectors.c"
  make_regions "$disk_size" medium map
  touch "$1.disk"
  nbdfuse -P fuse.pid "$1.disk" --command \
    nbdkit -s --exit-with-parent ./bad-sectors.so file=medium map=map 2> fuse.text 9>&- &
  exit_commands+=("umount -l $tmp/$1.disk")
  wait_for test -s fuse.pid
  plug "$1"
  losetup --direct-io=on "${dev[$1]}"
}
