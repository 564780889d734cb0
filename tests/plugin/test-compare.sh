#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The mirror compares before it writes (E1).  So a thin leg stays thin, an allocated one allocated,
# and a leg that is right is not written; holes are skipped, and a write-mostly leg is not read.
#
# DMIO_CASES: the cases to run.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
requires_python_nbd
requires fallocate util-linux
set -x

MiB=$(( 1 << 20 ))
size=$(( 16 * MiB ))

# The source has one block in each MiB, and does not tell where its holes are.
thin ()
{
  local n
  make_regions $size r.img b.img
  for n in {0..15}; do
    dd if=/dev/urandom of=r.img bs=4096 count=1 seek=$(( n * 256 + 7 )) conv=notrunc status=none
  done
  start_remote r nbdkit --filter=noextents file "$tmp/r.img"
  start_mirror "${remote_uri[r]}" b.img init=sync
  wait_in_sync
  stop_server
  end_remote r
  same r.img b.img
  [ "$(allocated b.img)" -le $MiB ]
}

are_allocated ()
{
  [ "$(allocated a.img)" -ge $size ]
  [ "$(allocated b.img)" -ge $size ]
}

allocate ()
{
  fallocate -l "$1" a.img
  fallocate -l "$1" b.img
}

thick ()
{
  allocate $(( size / 4 ))
  start_mirror a.img b.img init=clean
  allocate $size
  dmioctl grow
  wait_in_sync
  are_allocated
  client "write 0 4096 1" "write $(( 9 * MiB )) 4096 1" flush "kill $server_pid"
  kill_server
  start_mirror a.img b.img
  wait_in_sync
  stop_server
  are_allocated
}

# What is not written stays shared with a snapshot.
nearly_right ()
{
  random_file a.img $size
  cp a.img r.img
  start_counted_remote r
  start_mirror a.img "${remote_uri[r]}" init=clean
  dmioctl fail 1
  dd if=/dev/zero of=r.img bs=4096 count=1 seek=1000 conv=notrunc status=none
  dmioctl add --full 1
  wait_in_sync
  stop_server
  end_remote r
  same a.img r.img
  [ "$(bytes_of r Write)" -eq 4096 ]
  [ "$(bytes_of r Zero)" -eq 0 ]
}

has_legs ()
{
  [ "$(status '.legs | length')" -eq "$1" ]
}

# After the replace, the write-mostly leg is the oldest.
write_mostly ()
{
  local before
  random_file a.img $size
  cp a.img r.img
  make_regions $size c.img d.img
  start_counted_remote r
  start_mirror a.img "${remote_uri[r]},write-mostly" init=clean
  before=$(bytes_of r Read)
  dmioctl replace a.img "$tmp/c.img"
  wait_in_sync
  wait_for has_legs 2
  dmioctl add "$tmp/d.img"
  wait_in_sync
  [ $(( $(bytes_of r Read) - before )) -lt $MiB ]
  stop_server
  end_remote r
  same r.img c.img d.img
}

# Reading 3 TiB of holes would take far longer than this waits.
grow_thin ()
{
  make_regions 1T a.img b.img
  start_mirror a.img b.img init=clean
  client "write 0 65536 1" flush
  truncate -s 4T a.img b.img
  dmioctl grow
  [ "$(status .size)" -eq $(( 4 << 40 )) ]
  wait_in_sync 60
  stop_server
  [ "$(allocated b.img)" -le $MiB ]
}

for case in ${DMIO_CASES:-thin thick nearly_right write_mostly grow_thin}; do
  rm -f ./*.img ./*.dm* ./*.ops ./*.log
  $case
done
