#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A machine is restored from an image, and the volume goes on from there with another that had
# fallen behind.  The third returns with the only copy of a flushed write, and is left as it is (Q7).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

far=$((4 << 20))

# fork NAME WHEN RESTARTS: the image of s is taken "before" or "after" w has left.  Then only n has
# 2 at $far, and s and w have gone on with 3 at 0.  n is off.
fork ()
{
  on one
  dmioctl create "$1" --size 8M "$(at n)" "$(at s)" "$(at w)"
  ask "$1" "write 0 4096 1" flush
  if [ "$2" = after ]; then
    kill_named w
    ask "$1" "write 8192 4096 1" flush
  fi
  dmioctl stop "$1"
  cp -a "s/$1" "$1.image"
  [ "$2" = after ] || kill_named w
  for _ in $(seq "$3"); do
    dmioctl start "$1"
    ask "$1" "write $far 4096 2" flush
    dmioctl stop "$1"
  done
  kill_named n s
  for file in "$1.image"/*; do
    cp --sparse=always "$file" "s/$1"
  done
  boot s
  boot w
  on two
  dmioctl import "$(at s)" "$1"
  dmioctl start "$1"
  ask "$1" "write 0 4096 3" flush
  cksum "n/$1"/*.img > "$1.sums"
}

is_split ()
{
  [ "$(status "$1" '.legs[0].reason')" = "split brain" ] && ! has "$1" 3 3
}

is_left_alone ()
{
  wait_for is_split "$1"
  exits 2 'split brain' -m "$1" status --check
  ask "$1" "read $far 4096 0" "write 4096 4096 4" flush
  cksum "n/$1"/*.img | diff - "$1.sums"
}

give_up ()
{
  exits 1 'split brain.*add --overwrite.*fail 0.*create NEW --from' -m "$1" add 0
  dmioctl -m "$1" add --overwrite "$(at n)"
  wait_for has "$1" 3 3
  dmioctl stop "$1"
  same {n,s,w}/"$1"/leg.img
  holds "n/$1/leg.img" 0 4096 3
}

for m in n s w; do
  boot $m
done

# Both histories are in one epoch when they part.  n returns while the volume is served, and is
# there at the next start.
fork vol after 1
boot n
is_left_alone vol
dmioctl stop vol
dmioctl start vol
is_left_alone vol

# It is no part of a majority.
dmioctl stop vol
kill_named w
exits 1 'split brain.*neither side has a majority' start vol
boot w
dmioctl start vol
is_left_alone vol

# Both ways out that the message names.
dmioctl -m vol fail "$(at n)"
dmioctl create saved --from "nbds+unix:///vol/leg?socket=$tmp/n.sock" legs/a.img legs/b.img
ask saved "read $far 4096 2" "read 0 4096 1"
dmioctl stop saved
give_up vol

# n has the higher term, and is first seen by a start.
fork high before 3
dmioctl stop high
boot n
dmioctl start high
is_left_alone high
ask high "read 0 4096 3"
give_up high

stop_named n s w
