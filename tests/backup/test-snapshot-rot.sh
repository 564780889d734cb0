#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A little rot costs neither a whole snapshot nor the last right copy of a block (B12).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
set -x

states_are ()
{
  [ "$(status m '.snapshots.list[] | select(.name | startswith("0") | not) | .state' | xargs)" = "$1" ]
}

# The only label is rebuilt, whether its table or its header has rotted.
random_file instant 1048576
dmioctl create m --from instant legs/a
dmioctl snapshot create s
change 'write -P 1 0 1M'
for offset in 4100 100; do
  scribble legs/a.dmpoints/s.*.dmbackup $offset
  snapshot_is s instant
  scribble legs/a.dmpoints/s.*.dmbackup $offset
  restores m@s instant
done
dmioctl status --check

# A leg that returns with an old copy does not cost the right one.
dmioctl replace --create 0 legs/b
dmioctl wait
scribble legs/a.dmpoints/s.*.img 8192
dmioctl replace --overwrite legs/b legs/a
dmioctl wait
same instant legs/a.dmpoints/s.*.img

# An image that nothing proves right is only salvaged.
scribble legs/a.dmpoints/s.*.img 8192
scribble legs/a.dmpoints/s.*.dmbackup 100
exits 1 'label is damaged.*--salvage' create new --from m@s new
restores m@s legs/a.dmpoints/s.*.img --salvage
rm legs/a.dmpoints/s.*.dmbackup
restores m@s legs/a.dmpoints/s.*.img --salvage

# A leg brings back the files of a snapshot that the log has forgotten.
dmioctl snapshot delete s
dmioctl add --overwrite legs/b
wait_for eval 'dmioctl snapshot list && has_problem snapshot-degraded'
dmioctl backup image
decay image 0
exits 1 . create new --from image new
ls "$DMIO_ROOT"/var/lib/dmio/*.damaged
dmioctl destroy --data --yes m
[ -z "$(find "$DMIO_ROOT" -name '*.damaged')" ]

# A whole snapshot gives way only to a whole one, even if the rot is new and the log is full.
dmioctl create m --from instant legs/a
dmioctl set reconnect-window=0
dmioctl snapshot create --keep 1
n=0
for digits in 63 12; do
  while dmioctl snapshot create "$(printf "%0${digits}d" $n)"; do
    ((++n < 99))
  done
done
dmioctl stop
decay legs/a 8192
dmioctl start
if cp --reflink=always instant clone; then # a clone is not read back
  ! change 'read 8k 4k' || die "rot is served"
fi
for _ in 1 2; do
  exits 2 damaged snapshot create --keep 1
  states_are 'whole damaged'
done

# A rollback to the damaged one loses only that block, whatever it holds now.
for written in '12k 500k' '0 1M'; do
  change "write -P 2 $written"
  exits 2 'cannot be read until' snapshot rollback --yes "$(status m '.snapshots.list[-1].name')"
  cmp -i 12288 instant legs/a
  ! change 'read 8k 4k' || die "the lost block is served"
  crash_server
  dmioctl start
  change 'read 0 8k' 'read 12k 1012k'
  exits 2 . scrub start --repair --wait
  ! change 'read 8k 4k' || die "the lost block is served after a crash"
done
change 'write -P 3 8k 4k' 'read -P 3 8k 4k'
dmioctl snapshot create --keep 1
states_are whole
dmioctl stop
