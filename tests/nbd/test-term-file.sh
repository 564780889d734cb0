#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Whatever is in the place of its term file, a leg server is refused at once and leaves that alone.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
set -x

# refused CAUSE: for what is at a.img.dmterm, which is then removed.
refused ()
{
  local before
  before=$(stat -c '%i %F %s %y' a.img.dmterm)
  DMIO_PLUGIN=$leg_plugin refused_mirror "a\.img\.dmterm: $1.*terms=" a.img
  [ "$(stat -c '%i %F %s %y' a.img.dmterm)" = "$before" ]
  rm -d a.img.dmterm
}

make_regions 1M a.img

mkfifo a.img.dmterm
refused '.*no regular file'
mkdir a.img.dmterm
refused '.*no regular file'
ln -s /dev/zero a.img.dmterm
refused '.*no regular file'
"$python" -c 'import socket; socket.socket(socket.AF_UNIX).bind("a.img.dmterm")'
refused '.*no regular file'
ln -s a.img.dmterm a.img.dmterm
refused '.*symbolic links'
: > a.img.dmterm
refused 'holds no term'
echo 5.x-one.1 > a.img.dmterm
truncate -s 1T a.img.dmterm
refused 'holds no term.* at most 4096 bytes'

# The highest term has none after it.  A mirror says so, and does not write its log.
make_regions 1M b.img
start_leg a
start_mirror b.img "$(uri_of a)" init=clean
stop_server
bounded nbdinfo --size "$(uri_of a @9223372036854775807.x-one.1)"
wait_for are_free a
cp b.img.dmlog before
refused_mirror 'highest term that there is.*without its file of terms' b.img "$(uri_of a)" \
  degraded=yes
cmp before b.img.dmlog
stop_named a
rm a.img.dmterm
start_leg a
start_mirror b.img "$(uri_of a)"
stop_server
stop_named a
