#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl remove, replace, move, rename and grow: the legs change while clients use the volume,
# what is not used any more is closed, and the next start finds what there is now.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
set -x

# new SIZE REGION...: a mirror of regions of that size, which hold 0x11.
new ()
{
  [ -z "${mirror-}" ] || stop_server
  mirror=new
  rm -rf ./*.img* away
  mkdir away
  make_regions "$1" "${@:2}"
  start_mirror "${@:2}" init=clean chunk=64K
  client "write 0 1048576 0x11" flush
}

# again ARGUMENT...: the server is killed and started with these.
again ()
{
  kill_server
  start_mirror "$@"
}

# is_closed PATTERN: no descriptor of the server leads to such a path.
is_closed ()
{
  ! find "/proc/$server_pid/fd" -type l -lname "$1" 2> /dev/null | grep .
}

# legs: number, name, SPEC and state of each.
legs ()
{
  status '.legs[] | "\(.number) \(.name // "-") \(.spec) \(.state)"' | paste -sd';'
}

#-----------------------------------------------------------------------
# remove

new 2M a.img b.img c.img
dmioctl remove b.img | grep -x 'region b.img is removed; volume 2 MiB, 2 of 2 legs in sync'
is_closed '*/b.img*'
[ ! -e b.img.dmlog ]
[ "$(legs)" = '0 - a.img in sync;2 - c.img in sync' ]
bounded nbdinfo "$uri" | grep 'mirror of 2 regions'
[ "$(status .log.all)" -eq 2 ]
client "write 0 65536 0x12" flush
holds b.img 0 65536 0x11
again a.img c.img
dmioctl wait
# What was removed cannot start alone, and is no leg any more; its number is free.
refused_mirror 'init=' b.img
dmioctl add "$PWD/b.img"
wait_in_sync
[ "$(status '.legs[] | select(.number == 1).spec')" = "$PWD/b.img" ]

# Also if it hung, or is missing.
dmioctl fail 2
dmioctl remove c.img
again a.img b.img
mv b.img b.img.dmlog away
again a.img b.img degraded=yes
[ "$(state 1)" = missing ]
dmioctl remove 1
again a.img
dmioctl wait
[ "$(legs)" = '0 - a.img in sync' ]

#-----------------------------------------------------------------------
# rename

new 2M a.img b.img
dmioctl rename 1 left
dmioctl rename a.img 'a name, with words'
[ "$(legs)" = '0 a name, with words a.img in sync;1 left b.img in sync' ]
dmioctl fail left
dmioctl add left
wait_in_sync
again b.img a.img
[ "$(status '.legs[1].name')" = left ]
dmioctl rename left right
dmioctl fail right
dmioctl add right
wait_in_sync

#-----------------------------------------------------------------------
# replace

# After a start, the empty slot of the old leg is not taken for the leg that has its number.
new 2M a.img b.img
truncate -s 2M c.img
dmioctl replace 0 "$PWD/c.img"
wait_in_sync
wait_for test ! -e a.img.dmlog
stop_server
start_mirror c.img b.img
dmioctl fail b.img
dmioctl add b.img
wait_in_sync

new 2M a.img b.img
make_regions 4M c.img d.img
dmioctl pause
dmioctl replace 0 c.img > replace.text
grep -E 'region 2 .*c\.img .*replaces region 0' replace.text
[ "$(state 0)" = 'in sync' ]
again a.img b.img c.img resync-rate=64K
status '.legs[2].replaces' | grep -x 0
client "write 65536 65536 0x13" flush
dmioctl rate none
wait_in_sync
wait_for eval '[ "$(status ".legs | length")" -eq 2 ]'
[ "$(status '.legs[] | select(.number == 0).spec')" = c.img ]
wait_for is_closed '*/a.img*'
wait_for eval '[ ! -e a.img.dmlog ]'
again c.img b.img
client "read 65536 65536 0x13"
wait_in_sync

dmioctl pause
dmioctl replace b.img d.img
dmioctl replace --cancel b.img
is_closed '*/d.img*'
[ ! -e d.img.dmlog ]
[ "$(legs)" = '0 - c.img in sync;1 - b.img in sync' ]
dmioctl resume
again c.img b.img
dmioctl wait

#-----------------------------------------------------------------------
# move: only what the leg has missed is copied to it

new 8M a.img b.img
stop_server                     # all of it is recorded as clean
start_mirror a.img b.img
dmioctl fail 1
client "write 131072 65536 0x14" flush
cp b.img away/copy.img
dmioctl move 1 away/copy.img
wait_in_sync
[ "$(legs)" = "0 - a.img in sync;1 - $PWD/away/copy.img in sync" ]
is_closed '*/b.img*'
[ ! -e b.img.dmlog ]
[ -e away/copy.img.dmlog ]
[ "$(allocated away/copy.img)" -lt 4194304 ]
again a.img away/copy.img
wait_in_sync
same a.img away/copy.img

# The server is killed, and the file moved, but not the copy of the log beside it: that is found where it
# is, and then one beside the file takes its place.
client "write 262144 65536 0x16" flush
kill_server
mkdir away/later
mv away/copy.img away/later
start_mirror a.img away/later/copy.img
client "read 262144 65536 0x16"
[ "$(status '.log.places[].place' | sort | xargs)" = \
  "$PWD/a.img.dmlog $PWD/away/later/copy.img.dmlog" ]
[ ! -e away/copy.img.dmlog ]
wait_in_sync
stop_server
mv away/later/copy.img away/later/copy.img.dmlog away
start_mirror a.img away/copy.img

# In use, and the file was just renamed; and at a start, where one line says so.
mkdir away/more
mv away/copy.img away/more
dmioctl move 1 away/more/copy.img
wait_in_sync
client "write 196608 65536 0x15" flush
stop_server
mv away/more/copy.img away/last.img
start_mirror a.img away/last.img
[ "$(grep -c 'has moved from' "$server_log")" -eq 1 ]
logged "region 'away/last.img': is leg 1 of the mirror, which has moved from .*/away/more/copy.img"
wait_in_sync
same a.img away/last.img

# A copy that was made while the leg was in use lacks a write, which no sample sees.
new 8M a.img b.img
cp b.img c.img
client "write 77824 4096 0x18" flush
stop_server
start_mirror a.img b.img
touch c.img
dmioctl move 1 c.img
wait_in_sync
same a.img c.img
stop_server

# A leg server in use, by another name.
rm ./*.img*
make_regions 2M a.img b.img
start_leg b
start_mirror a.img "$(uri_of b)" init=clean
client "write 0 65536 0x19" flush
dmioctl move 1 "$(uri_of b other)"
wait_in_sync
status '.legs[1].spec' | grep other
same a.img b.img

#-----------------------------------------------------------------------
# There are more changes than the log has slots.

new 1M a.img b.img
stop_named b
make_regions 1M c.img
dmioctl pause
for ((i = 0; i < 66; i++)); do
  dmioctl add c.img
  dmioctl remove c.img
done
dmioctl resume
dmioctl replace b.img c.img
wait_in_sync
client "write 0 4096 0x1c" flush
again a.img c.img
wait_in_sync
same a.img c.img

#-----------------------------------------------------------------------
# grow

new 2M a.img b.img
truncate -s 4M a.img
dmioctl grow 2> error.text && die "grown, though one leg is not larger"
cat error.text
grep -E "^dmioctl: .*'b\.img'" error.text
client "write 0 4096 0x16" flush
truncate -s 5M b.img
dmioctl grow > grow.text
grep -x 'volume 4 MiB, 2 of 2 legs in sync; clients see the new size when they connect again' grow.text
[ "$(status .size)" -eq 4194304 ]
[ "$(nbdinfo --size "$uri")" -eq 4194304 ]
client "write 3145728 1048576 0x17" flush
again a.img b.img
[ "$(nbdinfo --size "$uri")" -eq 4194304 ]
client "read 3145728 1048576 0x17" "read 0 4096 0x16"
wait_in_sync
stop_server
truncate -s 8M a.img b.img
start_mirror a.img b.img
[ "$(status .size)" -eq 4194304 ]
wait_in_sync
stop_server
start_mirror a.img b.img grow=yes
logged 'the volume has grown from 4194304 to 8388608 bytes'
[ "$(nbdinfo --size "$uri")" -eq 8388608 ]
wait_in_sync
stop_server
cmp a.img b.img

# One region is larger, so the volume is not.  That is no change by others, also after a crash.
start_mirror a.img b.img
truncate -s 9M a.img
! dmioctl grow || die "grown"
wait_in_sync
again a.img b.img
[ "$(legs)" = '0 - a.img in sync;1 - b.img in sync' ]
not_logged 'changed while it was not served'
stop_server

# A leg is made larger while it is out.  It is used again, and then the volume can grow.
start_mirror a.img b.img
dmioctl fail 1
client "write 0 4096 0x18" flush
truncate -s 12M a.img b.img
dmioctl grow 2> error.text && die "grown, though a leg is out"
grep "'dmioctl add'" error.text
dmioctl add 1
wait_in_sync
[ "$(status .size)" -eq 8388608 ]
dmioctl grow
client "write 11534336 1048576 0x19" flush
again a.img b.img
[ "$(status .size)" -eq 12582912 ]
wait_in_sync
stop_server
cmp a.img b.img

# An NBD server tells its new size only to new connections.
truncate -s 2M r.img
truncate -s 2M s.img
start_remote r nbdkit file "$tmp/r.img"
start_mirror s.img "${remote_uri[r]}" init=clean
truncate -s 4M r.img s.img
! dmioctl grow 2> error.text || die "grown"
grep 'grow=yes' error.text
stop_server
kill_remote r
restart_remote r
start_mirror s.img "${remote_uri[r]}" grow=yes
[ "$(status .size)" -eq 4194304 ]
wait_in_sync

# One that comes back larger is used, and only grow makes the volume larger.
kill_remote r
client "write 0 4096 0x1a" flush
truncate -s 6M r.img s.img
restart_remote r
wait_in_sync
[ "$(status .size)" -eq 4194304 ]
dmioctl grow
client "write 5242880 4096 0x1b" flush
wait_in_sync

# It can be a leg again after it was removed.
dmioctl remove 1
dmioctl add "${remote_uri[r]}"
wait_in_sync
stop_server
kill_remote r
same r.img s.img
