# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154
#
# Four programs write and verify files under a stream of signals.  They are killed, and the server
# is restarted and killed.

start_writer ()
{
  device-user write "mnt/$1" "note$1" 1000000 &
  writers[$1]=$!
}

# A writer that has met an error has ended by itself.
kill_writer ()
{
  local status=0

  kill -KILL "${writers[$1]}"
  wait_for has_ended "${writers[$1]}"
  wait "${writers[$1]}" || status=$?
  [ $status -eq 137 ]
}

has_flushed ()
{
  has_ended "${writers[$1]}" || { [ -s "note$1" ] && [ "note$1" -nt mark ]; }
}

await_writers ()
{
  local n

  touch mark
  for n in 0 1 2 3; do
    wait_for has_flushed $n
  done
}

# With the rule of part_scheduler, each event tries to give an NBD device a scheduler.
send_events ()
{
  [[ $(realpath "$1") = /dev/nbd* && -S /run/udev/control ]] || return 0
  for _ in 1 2 3 4 5 6; do
    udevadm trigger --settle "$1"
  done
}

# run_load MIRROR TYPE ROUNDS
run_load ()
{
  local n round link writers=()

  link=$(dmioctl attach "$1")
  case $2 in
    ext4) mkfs.ext4 -q -F -b 4096 "$link" ;;
    xfs) mkfs.xfs -q -f "$link" ;;
  esac
  mount -t "$2" "$link" mnt
  rm -f note?
  for n in 0 1 2 3; do
    start_writer $n
  done
  for (( round = 0; round < $3; round++ )); do
    await_writers
    send_events "$link"
    (( round % 2 )) || kill -KILL "$(< "${DMIO_ROOT:-}/run/dmio/$1/pid")"
    dmioctl restart "$1"
    kill_writer $(( round % 4 ))
    start_writer $(( round % 4 ))
  done
  await_writers
  for n in 0 1 2 3; do
    kill_writer $n
  done
  umount mnt

  case $2 in
    ext4) e2fsck -f -n "$link" ;;
    xfs) xfs_repair -n "$link" ;;
  esac
  mount -t "$2" "$link" mnt
  for n in 0 1 2 3; do
    device-user write mnt/$n note$n 0
  done
  umount mnt
  dmioctl wait "$1"
  dmioctl status "$1" --check
}
