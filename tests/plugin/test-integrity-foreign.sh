#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# What is in the place of a checksum file, and is not ours, is neither written nor removed: the
# mirror goes on without that copy, and says what to do.  What is ours is filled anew.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
set -x

has_copies ()
{
  [ "$(status .integrity.copies)" = "$1" ]
}

# Any write would change the time.
sums_file_state ()
{
  stat -c '%i %F %s %y' a.img.dmsum
}

# left_alone CAUSE: for what is at a.img.dmsum, which is then removed.
left_alone ()
{
  local before
  before=$(sums_file_state)
  start_mirror a.img b.img integrity=on
  logged "a\.img\.dmsum: .*$1.*; move it away"
  wait_for has_copies 1
  dmioctl integrity off
  stop_server
  [ "$(sums_file_state)" = "$before" ]
  rm -d a.img.dmsum
  start_mirror a.img b.img integrity=on
  stop_server
  rm a.img.dmsum
}

# filled_anew: the file a.img.dmsum is taken.
filled_anew ()
{
  start_mirror a.img b.img
  wait_for has_copies 2
  stop_server
  not_logged 'move it away'
}

random_file a.img $((8 << 20))
cp a.img b.img
start_mirror a.img b.img init=clean integrity=on
wait_in_sync 120
stop_server

# A server has died while it filled the copy, which gets its header last.
dd if=/dev/zero of=a.img.dmsum bs=4096 count=1 conv=notrunc
filled_anew
# It has lost its end.
truncate -s 100 a.img.dmsum
filled_anew
# All of it is garbage.
head -c 8192 b.img > a.img.dmsum
filled_anew
# It is that of a larger mirror.
printf 'DMIO SUM' > a.img.dmsum
truncate -s 100M a.img.dmsum
filled_anew
rm a.img.dmsum

mkfifo a.img.dmsum
left_alone 'no regular file'
mkdir a.img.dmsum
left_alone 'no regular file'
ln -s /dev/zero a.img.dmsum
left_alone 'no regular file'
"$python" -c 'import socket; socket.socket(socket.AF_UNIX).bind("a.img.dmsum")'
left_alone 'no regular file'
truncate -s 1T a.img.dmsum
left_alone 'larger than'
