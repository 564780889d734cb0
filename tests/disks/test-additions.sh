#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The disk that a command names is absent, a clone, swapped half way, or a spare that is being checked.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
requires strace strace
set -x

# slow_down CALL TIME PATH: in the server, until stop_tracer.
slow_down ()
{
  rm -f tracer.text
  strace -f -o calls -P "$3" -e "inject=$1:delay_enter=$2" -p "$(< "$DMIO_ROOT/run/dmio/m/pid")" 2> tracer.text 9>&- &
  tracer=$!
  wait_for grep -s attached tracer.text
}

stop_tracer ()
{
  kill -KILL "$tracer"
  wait_for has_ended "$tracer"
}

is_labelled ()
{
  cmp -s -n 4 "$1.disk" <(echo DMIO)
}

# A file in /dev would be gone after a reboot.
absent_disk ()
{
  local name=/dev/${tmp##*/}

  at_exit "rm -f $name $name.dmsum"
  exits 1 'no such disk' log add "$name"
  ln -s /dev devices
  exits 1 'no such disk' log add "$tmp/devices/${name##*/}"
  exits 1 'only whole files' add --create "$tmp/devices/${name##*/}"
  [ ! -e "$name" ]
}

# With the label of a leg and a current log, the clone would pass for that leg in sync.
clone ()
{
  copy_disk b c
  exits 1 'would pass for' log add "$tmp/c.disk,sector=2056,count=153592"
  plug c
  seal c
  exits 1 ' --overwrite' log add "${dev[c]}"
  exits 1 'name the whole disk' log add "${dev[c]},sector=2056,count=153592"
  dmioctl fail 1
  exits 1 'label clear' spare add "${dev[c]}"
  dmioctl add 1
  are_untouched c
  dmioctl log add --overwrite "${dev[c]}"
  [ "$(label_of b)" != "$(label_of c)" ]
  dmioctl restart m
  is_whole
  shows .log.copies 3
}

# The leg could be added again.
clone_of_removed_leg ()
{
  copy_disk b c
  dmioctl remove 1
  dmioctl restart m
  plug c
  dmioctl log add "${dev[c]}"
  [ "$(label_of b)" != "$(label_of c)" ]
}

# swapped disk|file COMMAND...: the name leads to another one as soon as the first has its label.
swapped ()
{
  local command other=$tmp/x.disk

  new_disks c
  new_stranger x
  [ "$1" = file ] || { plug x; other=${dev[x]}; }
  seal x
  ln -sfn "${dev[c]}" link
  slow_down close 100ms "${dev[c]}"
  dmioctl "${@:2}" "$tmp/link" &
  command=$!
  wait_for is_labelled c
  ln -sfn "$other" link
  stop_tracer
  wait $command || true         # it succeeds if it has had the first disk open in time
  dmioctl stop m
  are_untouched x
}

# An 'add' has the spares checked.
busy_spare ()
{
  new_disks c d
  dmioctl spare add "${dev[c]}"
  copy_disk c e
  plug e
  exits 1 'is no spare' spare remove "${dev[e]}"
  slow_down close 300ms "${dev[c]}"
  dmioctl add "${dev[d]}"
  wait_for grep O_RDWR calls
  ln -sfn "${dev[c]}" link
  dmioctl add "$tmp/link"
  stop_tracer
  wait_for shows '.spares | length' 0
  is_whole
  disks_hold data c d
}

for part in absent_disk clone clone_of_removed_leg 'swapped disk add' 'swapped '{disk,file}' log add --overwrite' \
  busy_spare; do
  start_over
  new_disks a b
  create_on a b
  $part
done
