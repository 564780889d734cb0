# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
# shellcheck shell=bash disable=SC2154
#
# However the processes of a device end, its requests end too, and nothing is left of it (D3).

# Sets dev, instance, and the ids of the processes.
attach_and_look ()
{
  local child children

  link=$(dmioctl attach ends)
  dev=$(realpath "$link")
  instance=$(instance_of_device)
  settle
  server=$(< "${DMIO_ROOT:-}/run/dmio/ends/pid")
  supervisor=$(lock_holder lock)
  relay=$(lock_holder state)
  read -r -a children < "/proc/$supervisor/task/$supervisor/children" || true
  for child in "${children[@]}"; do
    [ "$(< "/proc/$child/comm")" != sh ] || guard=$child
  done
}

is_loop ()
{
  [[ $dev = /dev/loop* ]]
}

lock_holder ()
{
  device-user holder "${DMIO_ROOT:-}/run/dmio/ends@attach/$1"
}

# Another test may get the number of the device at once.
instance_of_device ()
{
  stat -c %i "/sys/block/${dev##*/}"/{backend,loop/backing_file} 2> /dev/null || true
}

has_lost_device ()
{
  [ "$(instance_of_device)" != "$instance" ]
}

is_all_gone ()
{
  local pid

  for pid in $supervisor $relay $guard; do
    has_ended "$pid" || return
  done
  has_lost_device && [ ! -L "$link" ]
}

# kill_together ROLE...
kill_together ()
{
  local role pids=()

  for role; do
    pids+=("${!role}")
  done
  kill -STOP "${pids[@]}"
  kill -KILL "${pids[@]}"
  for role; do
    wait_for has_ended "${!role}"
  done
  # Nobody is left to notice, until the user asks.
  [ "$*" != 'guard supervisor relay' ] || (dmioctl status ends &)
}

# The relay lives on, but loses its client.
abort_fuse ()
{
  local fd number

  for fd in "/proc/$supervisor/fd/"*; do
    [[ $(readlink "$fd") != *.dmio-device ]] || number=$(stat -L -c %d "$fd")
  done
  mkdir -p connections
  mount -t fusectl none connections
  echo 1 > "connections/$(( number & 255 | number >> 12 ))/abort"
  umount connections
}

# end_together ROLE...|fuse
end_together ()
{
  if [ "$*" = fuse ]; then abort_fuse; else kill_together "$@"; fi
}

has_requests ()
{
  grep -q '[1-9]' "/sys/block/${dev##*/}/inflight"
}

# end_under_requests ROLE...|fuse
end_under_requests ()
{
  local writer

  attach_and_look
  mount -t ext4 "$dev" mnt
  fill mnt/flushed conv=fsync
  cp bytes flushed
  settle
  kill -STOP "$server"
  fill mnt/waits conv=fsync &
  writer=$!
  wait_for has_requests
  end_together "$@"
  wait_for has_ended $writer
  fails wait $writer
  umount mnt
  kill_together server          # nbdkit 1.32 may abort when it answers a client that has gone
  [ "$*" = fuse ] || wait_for is_all_gone       # a living relay first flushes its writes
  dmioctl start ends
  wait_for is_all_gone
  fails dmioctl status ends --check | tee health
  grep 'gives only errors' health

  # What the status advises.  Then the same happens to the idle device.
  attach_and_look
  mount -t ext4 "$dev" mnt
  cmp flushed mnt/flushed
  umount mnt
  settle
  end_together "$@"
  wait_for is_all_gone
}

# The device serves its last user, whose close writes the cache back.
end_of_supervisor ()
{
  attach_and_look
  exec 7< "$dev"
  kill "-$1" "$supervisor"
  wait_for [ ! -L "$link" ]
  fails dmioctl stop ends 7<&- 2> error
  grep 'is in use' error
  fill "$dev" seek=31
  settle
  exec 7<&-
  wait_for is_all_gone
  has bytes legs/ends-a 31
}

# Meanwhile the server is dead, and a request waits.  No command hangs, and the next server serves it.
end_of_supervisor_without_server ()
{
  local writer

  attach_and_look
  kill_together server
  exec 7< "$dev"
  fill "$dev" seek=31 oflag=direct &
  writer=$!
  exec 7<&-
  wait_for has_requests
  kill -KILL "$supervisor"
  wait_for [ ! -L "$link" ]
  fails dmioctl stop ends
  dmioctl start ends
  wait $writer
  wait_for is_all_gone
  has bytes legs/ends-a 31
}

# end_of_stopped_processes [ROLE...]: these are killed, too.
end_of_stopped_processes ()
{
  local writer

  attach_and_look
  kill -STOP "$supervisor" "$relay"
  exec 7< "$dev"
  fill "$dev" seek=31 oflag=direct &
  writer=$!
  exec 7<&-
  wait_for has_requests
  [ $# = 0 ] || kill_together "$@"
  dmioctl detach --force --yes ends
  wait_for has_ended $writer
  fails wait $writer
  wait_for is_all_gone
}

detach_while_failed ()
{
  attach_and_look
  mount -t ext4 "$dev" mnt
  kill_together relay
  wait_for has_ended "$supervisor"
  dmioctl detach ends 2> error
  grep "$dev .* is still in use" error
  umount mnt
  wait_for is_all_gone
}

# A loop device ends only at its last close.  Other tests probe all devices, and then wait for the server.
is_unlinked_or_probed ()
{
  [ ! -L "$link" ] || { is_loop && grep -q '^ *[1-9]' "/sys/block/${dev##*/}/inflight"; }
}

# The link goes although the relay still waits to flush.  A loop device returns with the server.
end_by_others ()
{
  attach_and_look
  fill "$dev" seek=31 oflag=direct
  settle
  kill_together server
  if is_loop; then losetup --detach "$dev"; else nbd-client -d "$dev"; fi
  wait_for is_unlinked_or_probed
  dmioctl start ends
  if is_loop; then
    wait_for has_returned
    has bytes "$link" 31
    dmioctl detach ends
  fi
  wait_for is_all_gone
  has bytes legs/ends-a 31
}

has_returned ()
{
  has_lost_device && settle &&
    grep -s ends.dmio-device "/sys/block/$(basename "$(realpath "$link")")/loop/backing_file"
}

# It keeps the size to which it has grown, however long its state file has become.
outlives_umount_d ()
{
  attach_and_look
  dmioctl grow ends --size 40M
  printf "instance=$instance\n%.0s" {1..2000} >> "${DMIO_ROOT:-}/run/dmio/ends@attach/state"
  mount -t ext4 "$dev" mnt
  fill mnt/cached
  umount -d mnt
  wait_for has_returned
  [ "$(blockdev --getsize64 "$link")" -eq $(( 40 << 20 )) ]
  mount -t ext4 "$link" mnt
  cmp bytes mnt/cached
  umount mnt
  dmioctl status ends > health
  fails grep 'gives only errors' health
}

# Another test may be quicker to take the number, which does as well.
loses_its_number ()
{
  local taken=

  attach_and_look
  fill "$dev" seek=31 conv=fsync
  truncate -s 1M legs/control
  kill -STOP "$supervisor"
  losetup --detach "$dev"
  wait_for has_lost_device
  ! losetup "$dev" legs/control || taken=$dev
  kill -CONT "$supervisor"
  attach_and_look
  has bytes "$link" 31
  dmioctl detach ends
  wait_for is_all_gone
  [ -z "$taken" ] || losetup --detach "$taken"
}

run_ends ()
{
  dmioctl create ends --size 32M legs/ends-a legs/ends-b
  attach_and_look
  mkfs.ext4 -q -F -b 4096 "$dev" 16M
  dmioctl detach --if-dead ends
  [ "$link" -ef "$dev" ]
  settle
  kill_together guard supervisor
  dmioctl detach ends
  wait_for is_all_gone

  end_under_requests relay
  end_under_requests supervisor relay
  end_under_requests guard supervisor relay
  ! is_loop || end_under_requests fuse
  end_of_supervisor KILL
  end_of_supervisor TERM
  end_of_supervisor_without_server
  end_of_stopped_processes
  end_of_stopped_processes supervisor
  detach_while_failed
  end_by_others
  ! is_loop || outlives_umount_d
  ! is_loop || loses_its_number
  dmioctl stop ends
}
