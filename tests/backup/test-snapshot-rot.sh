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
for _ in 1 2; do
  exits 2 damaged snapshot create --keep 1
  states_are 'whole damaged'
done

# A rollback to the damaged one leaves that block alone, and is refused once it is written.
damaged=$(status m '.snapshots.list[-1].name')
cp legs/a rotten
change 'write -P 2 12k 500k'
exits 2 'still damaged' snapshot rollback --yes "$damaged"
same rotten legs/a
! change 'read 8k 4k' || die "the lost block is served"
for byte in 0 3; do
  change "write -P $byte 0 1M"
  exits 1 'lacks the block at offset 8192.*--salvage' snapshot rollback --yes "$damaged"
  change "read -P $byte 0 1M"
done
dmioctl snapshot create --keep 1
states_are whole
dmioctl destroy --data --yes m

# So the leg that has it can still cure it.
dmioctl create m --from instant legs/c legs/d
dmioctl fail 1
decay legs/c 8192
! change 'read 8k 4k' || die "rot is served"
exits 2 damaged snapshot create s
change 'write -P 2 12k 500k'
exits 2 'still damaged' snapshot rollback --yes s
dmioctl add 1
wait_for is_current instant
dmioctl destroy --data --yes m

# Folders that have moved make up for each other, even without a right label.
dmioctl create m --from instant legs/c legs/d
dmioctl snapshot create s
change 'write -P 2 0 1M'
dmioctl stop
mkdir moved
mv legs/[cd].dmpoints moved
scribble moved/c.dmpoints/s.*.img 8192
scribble moved/c.dmpoints/s.*.dmbackup 100
scribble moved/d.dmpoints/s.*.dmbackup 100
dmioctl start
dmioctl snapshot use moved
wait_for snapshots_are 's whole 3'
snapshot_is s instant
dmioctl destroy --data --yes m

# A replace is stuck at the older snapshot.  Its cancellation mends the newer from the new leg.
dmioctl create m --from instant legs/e
dmioctl snapshot create older
dmioctl snapshot create newer
change 'write -P 2 0 1M'
mkdir -p "legs/f.dmpoints/$(basename legs/e.dmpoints/older.*.img)"
dmioctl replace --create 0 legs/f
wait_for snapshots_are 'older whole 1 newer whole 2'
scribble legs/e.dmpoints/newer.*.img 8192
dmioctl replace --cancel 0
same instant legs/e.dmpoints/newer.*.img
dmioctl destroy --data --yes m

# Beyond 224 ranges the list of a snapshot has sound blocks, too.  They can be salvaged.
random_file larger 2097152
dmioctl create m --from larger legs/e
dmioctl stop
touch -r legs/e stamp
for n in {0..229}; do
  echo "write -P 0 $((n * 8 + 4))k 4k"
done | bounded qemu-io -f raw -t unsafe legs/e > /dev/null
touch -r stamp legs/e
dmioctl start
! change 'read 0 2M' || die "rot is served"
exits 2 damaged snapshot create s
restores m@s legs/e --salvage
dmioctl destroy --data --yes m

# A whole snapshot on an absent disk does not give way to a damaged one.
dmioctl create m --from instant legs/c
dmioctl snapshot create --keep 1
dmioctl stop
mv legs/c.dmpoints absent
decay legs/c 8192
dmioctl start
exits 2 damaged snapshot create --keep 1
states_are 'missing damaged'
dmioctl stop
