#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A disk changes a block by itself, and then something happens that puts the mirror in doubt: a
# crash, a leg that is away, a dead disk, damaged checksums.  The mirror keeps what it knows, and the
# wrong leg never wins (E2 to E5, I4).
#
# DMIO_CASES: the cases to run.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"

# What is written to the files of legs here stands for rot, which leaves no trace in their times.
export DMIO_IGNORE_EDITS=yes
requires_python_nbd
set -x

MiB=$(( 1 << 20 ))
size=$(( 8 * MiB ))
# The block that goes wrong, in the middle of a chunk.
chunk=$(( 6 * MiB ))
block=$(( chunk + 300 * 1024 ))

# overwrite FILE OFFSET LENGTH BYTE: as a disk would, so the file keeps its time.
overwrite ()
{
  touch -r "$1" time
  head -c "$3" /dev/zero | tr '\0' "\\$(printf %03o "$4")" |
    dd of="$1" seek="$2" oflag=seek_bytes conv=notrunc,fsync status=none
  touch -r time "$1"
}

# make_mirror ARGUMENT...: of the files in legs, with 1 everywhere.  It does not run.
make_mirror ()
{
  make_regions "$size" "${legs[@]}"
  start_mirror "${legs[@]}" init=clean "$@"
  client "write 0 $size 1" flush
  wait_in_sync 120
  stop_server
}

start ()
{
  start_mirror "${legs[@]}" read=first "$@"
}

repair ()
{
  dmioctl scrub start --repair --wait --timeout 120 || [ $? -eq 2 ]
}

# is_right BYTE: the block is, for a client and then on all legs.
is_right ()
{
  local leg
  client "read $block 4096 $1"
  repair
  for leg in "${legs[@]}"; do
    holds "$leg" "$block" 4096 "$1"
  done
}

has_in_sync ()
{
  [ "$(status .in_sync)" -eq "$1" ]
}

# The block is in a chunk that is dirty at the crash, and only the leg that was away has it.
crash_while_degraded ()
{
  make_mirror integrity=on
  overwrite a.img $block 16 9
  start
  dmioctl fail b.img
  client "write $chunk 4096 2" flush
  kill_server
  start
  client "read $block 4096 1 EIO"
  dmioctl add b.img
  wait_in_sync
  is_right 1
}

# The chunk is written again before it has been reconciled.
stop_after_crash ()
{
  local at writes=()
  make_mirror integrity=on
  overwrite a.img $block 16 9
  start
  for (( at = 0; at < size; at += MiB )); do
    writes+=("write $at 4096 2")
  done
  client "${writes[@]}" flush
  kill_server
  start resync-rate=64K
  client "write $chunk 4096 3"
  stop_server
  start
  wait_in_sync
  is_right 1
}

# One disk has dropped a flushed write, in a chunk that has not been clean since.
lost_write ()
{
  make_mirror integrity=on
  start
  client "write $block 4096 2" flush
  overwrite b.img $block 4096 1
  client "write $chunk 4096 3" flush
  kill_server
  start
  wait_in_sync
  is_right 2
}

# A start after a crash samples the first block.
wrong_sample ()
{
  local block=0
  make_mirror integrity=on
  overwrite a.img 100 1 9
  start
  client "write $chunk 4096 2"
  kill_server
  start
  is_right 1
}

dead_disk ()
{
  legs=(dead/c.img a.img b.img)
  mkdir dead
  make_mirror integrity=on
  overwrite a.img $block 16 9
  start
  client "write 0 4096 2"
  kill_server
  rm -r dead
  legs=(a.img b.img)
  start degraded=yes
  wait_for has_in_sync 2
  is_right 1
}

# Each disk is taken out in turn.  The writes are so far apart that the checksums take many pages.
fail_in_turn ()
{
  local at writes=() size=$(( 4096 * MiB ))
  make_regions "$size" a.img b.img
  start init=clean integrity=on chunk=256M
  for (( at = 0; at < size; at += 2 * MiB )); do
    writes+=("write $at 4096 1")
  done
  { set +x; } 2> /dev/null
  client "${writes[@]}" "write $block 4096 1" flush > /dev/null
  set -x
  wait_in_sync
  stop_server
  overwrite a.img $block 16 9
  start
  dmioctl fail a.img
  dmioctl add a.img
  wait_in_sync
  dmioctl fail b.img
  dmioctl add b.img
  wait_in_sync
  client "read $block 4096 1"
  holds b.img $block 4096 1
}

# Checksums that were taken from one leg prove nothing against another that missed no write.
checksums_of_one_leg ()
{
  make_mirror
  overwrite a.img $block 16 9
  start
  dmioctl fail b.img
  dmioctl integrity on
  told checksums-complete
  dmioctl add b.img
  wait_in_sync
  repair
  holds b.img $block 4096 1
}

# A page of the only copy reads as zeroes, and so does a block on one leg.
zeroed_checksums ()
{
  make_mirror integrity=on log=only.dmlog
  overwrite only.dmsum 4096 $(( $(stat -c %s only.dmsum) - 4096 )) 0
  overwrite b.img $block 4096 0
  start log=only.dmlog
  client "read 0 $chunk 1"
  repair
  holds a.img $block 4096 1
}

has_warned_of_checksums ()
{
  dmioctl events --since 0 --timeout 0 |
    jq -es 'any(.warning and (.event | startswith("checksum")))'
}

# One of two copies is overwritten, and later cut short.  Each time it then has to do alone.
damaged_checksums ()
{
  make_mirror integrity=on
  overwrite a.img.dmsum 4096 $(( $(stat -c %s a.img.dmsum) - 4096 )) 9
  start
  repair
  has_warned_of_checksums
  stop_server
  truncate -s 5000 b.img.dmsum
  overwrite a.img $block 16 9
  start
  is_right 1
  has_warned_of_checksums
}

# Without checksums.  So many writes have chunks marked dirty that they have not touched (P4).
majority_after_crash ()
{
  local at writes=() step=65536
  legs=(a.img b.img c.img)
  make_mirror chunk=64K
  for (( at = 40 * step; at < 64 * step; at += step )); do
    overwrite a.img $(( at + 8192 )) 16 9
  done
  start
  for (( at = 0; at < 40 * step; at += step )); do
    writes+=("write $at 4096 2")
  done
  client "${writes[@]}" "kill $server_pid"
  kill_server
  start
  wait_in_sync
  repair
  holds b.img $(( 40 * step )) $(( 24 * step )) 1
  same a.img b.img c.img
}

dying_leg ()
{
  local at
  make_mirror integrity=on
  touch -r a.img time
  for (( at = 20000; at < size; at += 49152 )); do
    printf x | dd of=a.img bs=1 seek=$at conv=notrunc status=none
  done
  touch -r time a.img
  start
  client "read 0 $size 1"
  has_state 0 'in sync' # until a scrub has shown that the other leg does not need it
  repair
  told leg-failed
  [ "$(status '.legs[0].reason')" = "it has returned wrong data too often" ]
  [ "$(dmioctl status --check > /dev/null || echo $?)" -eq 2 ]
  dmioctl add a.img
  wait_in_sync
  same a.img b.img
}

for case in ${DMIO_CASES:-crash_while_degraded stop_after_crash lost_write wrong_sample dead_disk
              fail_in_turn checksums_of_one_leg zeroed_checksums damaged_checksums
              majority_after_crash dying_leg}; do
  rm -f ./*.img ./*.dm* ./*.log
  legs=(a.img b.img)
  $case
  stop_server
done
