#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The kernel gives disks other names after a reboot: each is still the leg that it was.  Another disk
# under the name of a leg is not taken for it, and is overwritten only if the user says so.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"
requires_python_nbd
is_root || skip "only root can make loop devices"
set -x

# put FILE LOOP FILE LOOP: each loop device is that disk from now on.
put ()
{
  losetup -d "$2"
  losetup -d "$4"
  wait_for losetup "$2" "$1"
  wait_for losetup "$4" "$3"
}

make_regions 16M a.disk b.disk
attach a.disk
a=$loop
attach b.disk
b=$loop
mkdir by-id
ln -s "$a" by-id/A
ln -s "$b" by-id/B
log=log=$tmp/log

# They swap their names while one has missed a write.  Names that stay the same are shown as given.
start_mirror "$log" init=clean chunk=64K "$tmp/by-id/A" "$tmp/by-id/B"
[ "$(status '.legs[1].spec')" = "$tmp/by-id/B" ]
client "write 0 1048576 0x11" flush
dmioctl fail "$tmp/by-id/B"
client "write 0 65536 0x22" flush
stop_server
put a.disk "$b" b.disk "$a"
for names in "$a $b" "$tmp/by-id/A $tmp/by-id/B"; do
  read -r -a regions <<< "$names"
  start_mirror "$log" "${regions[@]}"
  client "read 0 65536 0x22" "read 65536 65536 0x11"
  [ "$(status '.legs[0].spec')" = "${regions[1]}" ]
  [ "$(state 0)" = 'in sync' ]
  [ "$(state 1)" = failed ]
  [ "$names" != "$a $b" ] || logged "is leg 0 of the mirror, which has moved from"
  stop_server
done
start_mirror "$log" "$a" "$b"
dmioctl add "$a"
wait_in_sync
stop_server
same a.disk b.disk

# Another disk is where leg 1 was: not at a start, nor later, but if the user says so.
make_regions 16M c.disk
printf 'somebody else' | dd of=c.disk conv=notrunc status=none
put c.disk "$a" a.disk "$b"
refused_mirror "'$a': is not leg 1 .* but another disk.*degraded=yes.*dmioctl add --full" \
               "$log" "$a" "$b"
start_mirror "$log" "$b" degraded=yes
! dmioctl add "$a" 2> error.text || die "another disk was overwritten"
cat error.text
grep "'$a': is not leg 1 of the mirror but another disk.*--full" error.text
[ "$(head -c 13 c.disk)" = 'somebody else' ]
dmioctl add --full "$a"
wait_in_sync
stop_server
same a.disk c.disk
start_mirror "$log" "$a" "$b"
dmioctl wait
stop_server

# A leg that is named by a link is also found by its device name, and moves to a new one.
start_mirror "$log" "$tmp/by-id/A" "$tmp/by-id/B"
dmioctl fail "$a"
dmioctl add "$a"
wait_in_sync
[ "$(status '.legs[1].spec')" = "$tmp/by-id/A" ]
dmioctl fail "$a"
attach c.disk
ln -sfn "$loop" by-id/A
dmioctl move 1 "$loop"
wait_in_sync
stop_server
