#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl fail, under load, closes the leg and the copy of the log beside it: its file
# system can be unmounted, and qemu-img may read it.  dmioctl add opens both again, copies
# only what the leg has missed, and notices if it was changed meanwhile; it is refused,
# in one line, if another program has the file, or it has gone.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
# shellcheck source=lib/loops.sh
. "$srcdir/lib/loops.sh"
requires qemu-img qemu-utils
requires mkfs.ext4 e2fsprogs
set -x

at_exit 'umount "$tmp/disk" 2> /dev/null'

# holds_open PATTERN: a descriptor of the server leads to such a path.
holds_open ()
{
  find "/proc/$server_pid/fd" -type l -lname "$1" -printf '%l\n' 2> /dev/null | grep .
}

# not_added CAUSE LEG: refused, and the leg is closed again.
not_added ()
{
  local status=0
  dmioctl add "$2" 2> error.text || status=$?
  cat error.text
  [ $status -eq 1 ]
  grep -E "^dmioctl: .*$1" error.text
  [ "$(state 1)" = failed ]
  wait_for eval '! holds_open "*/b.img*"'
}

copies ()
{
  status '"\(.log.copies) of \(.log.all)"'
}

# has_copies COPIES: a copy of the log is in use again a little later than its leg.
has_copies ()
{
  [ "$(copies)" = "$1" ]
}

# make_disk: a file system of its own on $tmp/disk, if that is possible.
make_disk ()
{
  mkdir -p disk
  if is_root; then
    truncate -s 64M disk.img
    attach disk.img
    mkfs.ext4 -q "$loop"
    mount "$loop" disk
  fi
}

# take_out and put_back: the disk, if it is one.
take_out ()
{
  ! is_root || umount disk
}

put_back ()
{
  ! is_root || mount "$loop" disk
}

make_disk
for direct in off on; do
  rm -f blocks ./*.img.dmlog disk/b.img*
  make_regions 32M a.img disk/b.img
  start_mirror init=clean chunk=64K "a.img,direct=$direct" "disk/b.img,direct=$direct"

  # Out, and in again, under load.
  for round in 1 2 3; do
    start_crash_load -t 4 -c 4 -s "$round"
    dmioctl fail 1 > fail.text
    cat fail.text
    grep -E '^region 1 .* failed by the user' fail.text
    ! grep 'open' fail.text | grep -v 'until requests that are under way' || die "it stays open"
    wait_for eval '! holds_open "*/b.img*"'     # until requests under way have ended
    [ "$(copies)" = "1 of 2" ]
    bounded qemu-img info -f raw disk/b.img
    take_out
    sleep 0.5
    put_back
    dmioctl add 1
    end_crash_load
    wait_in_sync
    wait_for has_copies "2 of 2"
    check_volume
    not_logged 'Bad file|truncated|changed by somebody|write failed|read failed'
  done

  # Changed while it was out.
  dmioctl fail 1
  take_out
  put_back
  printf EDITED | dd of=disk/b.img bs=1 seek=5000000 conv=notrunc status=none
  dmioctl add 1
  logged 'region 1 .* was changed by somebody else'
  wait_in_sync
  stop_server
  cmp a.img disk/b.img
done

# While another program has it, and when it has gone.
start_mirror a.img disk/b.img
dmioctl fail 1
bounded qemu-img compare -f raw -F raw disk/b.img disk/b.img
exec 8< disk/b.img
bounded "$python" - <<'LOCK' &
import fcntl
import os
import struct
import time

fd = os.open("disk/b.img", os.O_RDWR)
lock = struct.pack("hhqqi4x", fcntl.F_RDLCK, os.SEEK_SET, 100, 1, 0)
fcntl.fcntl(fd, fcntl.F_OFD_SETLK, lock)
open("locked", "w").close()
while os.path.exists("locked"):
    time.sleep(0.05)
LOCK
pid=$!
wait_for test -e locked
not_added "b\.img.* is locked: .*stop that one" 1
rm locked
wait "$pid"
exec 8<&-
mv disk/b.img disk/away
not_added 'b\.img.*No such file' 1
truncate -s 1M disk/b.img
not_added 'b\.img.*of 1048576 bytes; it needs 33554432' 1
mv disk/away disk/b.img
rm disk/b.img.dmlog             # made anew
dmioctl add 1
wait_in_sync
wait_for has_copies "2 of 2"
[ -e disk/b.img.dmlog ]

# It stays closed after a restart, whether the server ends in order or not.
dmioctl fail 1
for how in stop_server kill_server; do
  $how
  start_mirror a.img disk/b.img
  [ "$(state 1)" = failed ]
  wait_for eval '! holds_open "*/b.img*"'
  [ "$(copies)" = "1 of 2" ]
done
client "write 0 65536 0x61" flush
take_out
put_back
dmioctl add 1
wait_in_sync
not_logged 'changed by somebody else'
stop_server
cmp a.img disk/b.img

# The only copy of the log stays in use.  A server sees the end of its connections.
rm -f ./*.dmlog disk/*.dmlog
truncate -s 32M r.img
cp a.img r.img
start_counted_remote r
start_mirror init=clean disk/b.img "${remote_uri[r]}" a.img,write-mostly
stop_server
rm a.img.dmlog disk/b.img.dmlog
start_mirror init=clean disk/b.img "${remote_uri[r]}"
dmioctl fail 0 > fail.text
grep -E '^region 0 .*the copy of the log beside it is the only one' fail.text
logged 'log copy .*b\.img\.dmlog: no other copy is in use'
holds_open '*/b.img.dmlog'
wait_for eval '! holds_open "*/b.img"'
client "write 0 65536 0x62" flush
dmioctl add 0
wait_in_sync
before=$(grep -c ' Disconnect' r.ops || true)
dmioctl fail 1
wait_for eval '[ "$(grep -c " Disconnect" r.ops)" -gt "$before" ]'
client "write 0 65536 0x63" flush
sleep 2
connects=$(grep -c ' Connect' r.ops)
sleep 1
[ "$(grep -c ' Connect' r.ops)" -eq "$connects" ]
dmioctl add 1
wait_in_sync
dmioctl fail 1
kill_remote r
status=0
dmioctl add 1 2> error.text || status=$?
[ $status -eq 1 ]
grep -E '^dmioctl: .*cannot connect' error.text
restart_remote r
dmioctl add 1
wait_in_sync
stop_server
cmp disk/b.img r.img
kill_remote r

# A block device: its claim ends, too.  With a copy of the log on it, it stays open.
is_root || exit 0
truncate -s 32M l.img
cp a.img l.img
attach l.img
l=$loop
rm -f ./*.dmlog
start_mirror init=clean log=log a.img "$l"
dmioctl fail 1
wait_for eval "! holds_open $l"
client "write 0 65536 0x64" flush
dmioctl add 1
wait_in_sync
stop_server
rm log
dd if=/dev/zero of="$l" bs=1M seek=24 count=8 conv=fsync status=none
start_mirror init=clean log=log "log=$l,sector=49152" "a.img,count=49152" "$l,count=49152"
dmioctl fail 1 | grep -E 'region 1 .*stays open, since a copy of the log'
dmioctl add 1
wait_in_sync
stop_server
cmp -n 25165824 a.img "$l"

# The disk of a leg hangs, and with it the copy of the log: failing the leg does not wait for that.
truncate -s 64M hang.img
mkfs.ext4 -q hang.img
attach hang.img
mkdir hang
# shellcheck disable=SC2016
at_exit 'umount "$tmp/hang" 2> /dev/null'
mount "$loop" hang
thaw_at_exit "$tmp/hang"
rm -f ./*.dmlog
make_regions 4M a.img hang/b.img
start_mirror init=clean a.img hang/b.img
wait_for log_is_clean a.img.dmlog
fsfreeze -f hang
DMIO_TIMEOUT=60 dmioctl fail 1
client "write 0 65536 0x65" flush
fsfreeze -u hang
dmioctl add 1
wait_in_sync
wait_for has_copies "2 of 2"

# The same while the log writes to that copy: the client that waits for this goes on, too.  The copy is not
# closed, or used again, before the disk answers.
wait_for log_is_clean a.img.dmlog
fsfreeze -f hang
client "write 0 65536 0x66" flush &
pid=$!
wait_for eval '! log_is_clean a.img.dmlog'
DMIO_TIMEOUT=60 dmioctl fail 1 > fail.text
grep -E 'region 1 .*stays open until requests that are under way have ended' fail.text
wait "$pid"
client "write 1048576 65536 0x67" flush
holds_open '*/b.img.dmlog'
fsfreeze -u hang
wait_for eval '! holds_open "*/b.img*"'
dmioctl add 1
wait_in_sync
wait_for has_copies "2 of 2"
stop_server
same a.img hang/b.img
