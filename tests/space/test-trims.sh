#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A returning leg frees its room where the source has none, and keeps the rest (E9).  That holds for
# files and machines, and whether it has missed changes in a few chunks or in all.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
requires_python_nbd
requires strace strace
set -x

# change NAME CODE: the functions take an offset and a length in units of 256 KiB.
change ()
{
  bounded "$python" -m nbd -u "$(dmioctl uri "$1")" -c '
def write(at, n): h.pwrite(b"x" * (n << 18), at << 18)
def reserve(at, n): h.zero(n << 18, at << 18, nbd.CMD_FLAG_NO_HOLE)
def trim(at, n): h.trim(n << 18, at << 18)' -c "$2" -c 'h.flush()'
}

# miss NAME SOURCE LEG CODE: the second leg misses CODE, and then takes the room that SOURCE takes.
miss ()
{
  local difference
  dmioctl -m "$1" fail 1
  change "$1" "$4"
  dmioctl -m "$1" add 1
  dmioctl -m "$1" wait --timeout 60
  difference=$(( $(stat -c %b "$3") - $(stat -c %b "$2") ))
  [ "${difference#-}" -lt 256 ] || die "$3 takes $difference sectors more than $2"
}

# check NAME SOURCE LEG
check ()
{
  dmioctl -m "$1" wait --timeout 60
  change "$1" 'reserve(0, 24); write(8, 2); write(12, 1)'
  miss "$@" 'trim(1, 1); trim(5, 1); write(6, 1)'
  miss "$@" 'reserve(8, 1); trim(9, 1); reserve(12, 1)'
  miss "$@" 'write(0, 3); write(4, 12); trim(3, 1); trim(16, 240)'
  cmp "$2" "$3"
  dmioctl stop "$1"
}

on one
dmioctl create files --size 64M legs/a legs/b
check files legs/a legs/b

# SEEK_DATA walks all reserved extents up to the next data, so it is not asked for each of them.
make_regions 64M striped
start_nbdkit "$DMIO_PLUGIN" striped log=none
bounded "$python" -m nbd -u "$uri" -c 'for i in range(512): h.zero(65536, i << 17, nbd.CMD_FLAG_NO_HOLE)'
stop_server
# shellcheck disable=SC2016  # nbdkit sets the variable
ASAN_OPTIONS=detect_leaks=0 bounded strace -f -o seeks -e trace=lseek \
  "${nbdkit[@]}" -U - "$DMIO_PLUGIN" striped log=none --run 'LD_PRELOAD= nbdinfo --map "$uri"' > map
[ "$(wc -l < map)" -eq 1024 ]
[ "$(grep -c SEEK_DATA seeks)" -lt 100 ]

for m in n s w; do
  boot $m
done
dmioctl create vol --size 64M "$(at n)" "$(at s)" "$(at w)"
check vol {n,s}/vol/leg.img
stop_named n s w
