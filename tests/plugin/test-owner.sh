#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A server that may not do all that the owner of the files may.  A region that it
# cannot write counts as missing until it can.  One that it may write, but does not
# own: what the server finds out about it leaves no trace that would be taken for
# somebody's change.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
requires setpriv util-linux
is_root || skip "only root can have a server that does not own its files"
set -x

chmod 777 "$tmp"
nobody=(setpriv --reuid 65534 --regid 65534 --clear-groups)
launcher=("${nobody[@]}")

# For their copies of the log, too, which the server makes.
make_regions 4M a.img b.img
chmod 666 a.img b.img
start_mirror init=clean chunk=64K a.img b.img
client "write 0 1048576 0x61" flush
stop_server

# A client asks, but writes nothing.
start_mirror a.img b.img
nbdinfo --can zero "$uri"
nbdinfo --can fast-zero "$uri"
kill_server
start_mirror a.img b.img
[ "$(status .in_sync)" -eq 2 ]
not_logged 'changed'
stop_server

# One cannot be written: the user's word is needed, and it gets what it lacks when
# it can be.
chmod 444 b.img
refused_mirror 'b\.img.*cannot be written; make it' a.img b.img
refused_mirror 'b\.img.*degraded=yes' a.img b.img
! grep log=none refused.log || die "log=none would be no remedy"
start_mirror degraded=yes a.img b.img
client "write 1048576 65536 0x62" flush "read 1048576 65536 0x62"
[ "$(status .in_sync)" -eq 1 ]
chmod 666 b.img
wait_in_sync
same a.img b.img
stop_server

# nbdkit --user gives up the right to open what it has opened.  'fail' keeps that open, so that 'add'
# works, and says so.
launcher=()
as_nobody=(--user 65534 --group 65534)

# open_files: which of those in the directory "own" the server has open.
open_files ()
{
  find "/proc/$server_pid/fd" -lname "$tmp/own/*" -printf '%l\n' 2> /dev/null |
    sed 's|.*/||' | sort -u | xargs
}

has_open ()
{
  [ "$(open_files)" = "$1" ]
}

is_whole ()
{
  [ "$(status '.log.copies == .log.all and .integrity.copies == .log.all')" = true ]
}

# fail_and_add REASON OPEN: leg 1 is failed with this reason, and these files stay open.
fail_and_add ()
{
  dmioctl fail 1
  wait_for eval "status '.legs[1].reason' | grep -E '$1.*no right to open'"
  logged "region 1 .*$1.*no right to open"
  wait_for has_open "$2"
  client "write 65536 65536 0x63" flush
  [ "$(status '.legs[1].out_of_sync')" -eq 65536 ]
  dmioctl add 1
  wait_in_sync
  wait_for is_whole
  not_logged 'changed|checksums beside log copy'
}

# new_owned: a mirror of a.img and own/b.img, with checksums, all of it for everybody.
new_owned ()
{
  rm -rf a.img.* own
  mkdir -m 755 own
  make_regions 4M a.img own/b.img
  chmod 666 a.img own/b.img
  start_mirror init=clean chunk=64K integrity=on a.img own/b.img
  wait_in_sync
  stop_server
}

all="b.img b.img.dmlog b.img.dmsum"
while IFS=: read -r denied reason open; do
  new_owned
  chmod go= "$denied"
  start_mirror "${as_nobody[@]}" a.img own/b.img
  fail_and_add "$reason" "$open"
  stop_server
  same a.img own/b.img
done <<EOT
own:it stays open with the log:$all
own/b.img:it stays open, since:b.img
own/b.img.dmlog:beside it stay open:b.img.dmlog
own/b.img.dmsum:beside it stay open:b.img.dmsum
EOT

# Also after a restart.  It is closed once it could be opened, or when the leg is removed.
new_owned
chmod go= own/*
start_mirror "${as_nobody[@]}" a.img own/b.img
dmioctl fail 1 | grep -E 'region 1 .*stays open'
stop_server
start_mirror "${as_nobody[@]}" a.img own/b.img
logged 'region 1 .*stays open.*no right to open'
dmioctl add 1
wait_for has_state 1 "in sync" # but its checksums could not be opened again
! dmioctl wait --timeout 0 || die "a copy of the checksums is still missing"
status '.health.problems' | grep checksum-copy-unused
dmioctl fail 1
chmod go=rw own/*
wait_for has_open ""
dmioctl add 1
wait_in_sync
wait_for is_whole
chmod go= own/*
dmioctl fail 1
wait_for has_open "$all"
dmioctl remove 1
wait_for has_open ""
stop_server

# A file that has taken the place of the one that is kept open has to be opened.
new_owned
chmod go= own/b.img
start_mirror "${as_nobody[@]}" a.img own/b.img
dmioctl fail 1
logged 'region 1 .*stays open.*no right to open'
cp own/b.img own/new
mv own/new own/b.img
! dmioctl add 1 2> add.text || die "a file that cannot be opened was added"
grep 'Permission denied' add.text
chmod go=rw own/b.img
dmioctl add 1
wait_in_sync
stop_server
same a.img own/b.img

# The socket of another server.
rm -f a.img.*
make_regions 4M a.img b.img
start_nbdkit -t 1 file b.img
remote_pid=$server_pid remote=$uri
chmod 600 "$server_socket"
start_mirror "${as_nobody[@]}" init=clean chunk=64K integrity=on a.img "$remote"
wait_in_sync
fail_and_add 'it stays open, since' ""
stop_servers "$server_pid" "$remote_pid"
same a.img b.img
