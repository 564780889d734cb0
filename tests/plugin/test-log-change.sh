#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# dmioctl log list, add, remove and move: copies of the log change their places while
# the mirror is served, and the next start finds them.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
requires_python_nbd
set -x

# places: of all copies, which must be in use, without the directory.
places ()
{
  ! dmioctl log list | grep 'not in use' || return 1
  dmioctl log list | sed -n "s|^copy [0-9 ]*$tmp/\(.*\)  in use\$|\1|p" | sort | xargs
}

# has_places PLACE...
has_places ()
{
  [ "$(places)" = "$(printf '%s\n' "$@" | sort | xargs)" ]
}

# is_closed FILE: the server has it open no more, also if it has no name.
is_closed ()
{
  local fd
  for fd in "/proc/$server_pid/fd"/*; do
    case $(readlink "$fd") in "$tmp/$1"|"$tmp/$1 (deleted)") return 1 ;; esac
  done
}

# refuses CAUSE COMMAND...: in one line, and nothing changes.
refuses ()
{
  local before
  before=$(dmioctl log list; find "$tmp" -name '*.dmlog*' -o -name '*.log' -prune -o -name 'x*' | sort)
  ! dmioctl log "${@:2}" 2> error || die "accepted: log ${*:2}"
  [ "$(grep -c '^dmioctl: ' error)" -eq 1 ]
  grep -E "$1" error
  [ "$(dmioctl log list; find "$tmp" -name '*.dmlog*' -o -name '*.log' -prune -o -name 'x*' | sort)" = "$before" ]
}

# new [ARGUMENT...]: a mirror of a/a.img and b/b.img, with some data; x1 and x2 are for the log.
new ()
{
  rm -rf a b x1 x2
  mkdir a b x1 x2
  make_regions 4M a/a.img b/b.img
  arguments=(a/a.img b/b.img "$@")
  start_mirror "${arguments[@]}" init=clean chunk=64K
  client "write 0 65536 0x11" flush
}

# again PLACE...: the server is killed, and the next one uses the copies there.
again ()
{
  client "write 65536 65536 0x22" flush
  kill_server
  start_mirror "${arguments[@]}"
  has_places "$@"
  client "read 0 65536 0x11" "read 65536 65536 0x22"
}

#-----------------------------------------------------------------------
# Without log=

new
has_places a/a.img.dmlog b/b.img.dmlog
dmioctl log add x1/log
has_places a/a.img.dmlog b/b.img.dmlog x1/log
again a/a.img.dmlog b/b.img.dmlog x1/log

# What is moved stays there, also if no copy is beside a region any more.
dmioctl log move a/a.img.dmlog x1/moved
is_closed a/a.img.dmlog
has_places x1/moved b/b.img.dmlog x1/log
again x1/moved b/b.img.dmlog x1/log
dmioctl log move b/b.img.dmlog x2/moved
is_closed b/b.img.dmlog
again x1/moved x2/moved x1/log
dmioctl log remove x1/log
is_closed x1/log
[ ! -e x1/log ]
again x1/moved x2/moved
dmioctl log move x1/moved x2/again
[ ! -e x1/moved ]
again x2/moved x2/again
dmioctl log remove "$(dmioctl log list | sed -n 's/^copy \([0-9]*\) .*moved.*/\1/p')"
again x2/again

# The server had died before the old copy was removed: the same command ends it.
dmioctl log add x1/twice
dmioctl log move x1/twice x2/again
[ ! -e x1/twice ]
again x2/again

# Nothing but the log is needed to know where it is.
refuses 'last.*add another' remove x2/again
stop_server
mv x2 away
refused_mirror 'x2/again.*No such file' "${arguments[@]}"
refused_mirror 'make one reachable' "${arguments[@]}"
refused_mirror '' "${arguments[@]}" init=clean
mv away x2
start_mirror "${arguments[@]}"

# Back beside a region.
rm a/a.img.dmlog
dmioctl log move x2/again a/a.img.dmlog
again a/a.img.dmlog
[ -L b/b.img.dmlog ]
[ ! -L a/a.img.dmlog ]
rm b/b.img.dmlog
stop_server
start_mirror "${arguments[@]}"          # as it is not there, it is made
has_places a/a.img.dmlog b/b.img.dmlog
stop_server

# A copy that is out of use cannot be removed: the one that was to take its place stays.
new
dmioctl fail 0
rm a/a.img.dmlog
mkdir a/a.img.dmlog
! dmioctl log move 0 x1/moved 2> error || die "a link has replaced a directory"
grep 'cannot be made a link.*x1/moved.* stays in use' error
dmioctl log list | grep "$tmp/x1/moved  in use"
rmdir a/a.img.dmlog
dmioctl log move 0 x1/moved
has_places x1/moved b/b.img.dmlog
stop_server

# Removed, and not made again.
new
dmioctl log remove b/b.img.dmlog
again a/a.img.dmlog
dmioctl fail 1
dmioctl add 1
wait_in_sync
has_places a/a.img.dmlog
stop_server
mv a/a.img a/a.img.dmlog x1
refused_mirror 'a\.img' "${arguments[@]}"

#-----------------------------------------------------------------------
# With log=, one of which is enough for the next start

new log=x1/log
dmioctl log add x2/log
has_places x1/log x2/log
client "write 65536 65536 0x22" flush "kill $server_pid"
kill_server
mv x2/log x2/away
refused_mirror 'x2/log.*bring it back' "${arguments[@]}"
mv x2/away x2/log
start_mirror "${arguments[@]}"
has_places x1/log x2/log
dmioctl log remove x1/log
[ ! -e x1/log ]
arguments=(a/a.img b/b.img log=x2/log)
again x2/log
[ ! -e a/a.img.dmlog ]

# A copy on a server, and one in a part of a file, which stays.
truncate -s 2M x1/remote x1/part
start_remote remote nbdkit file "$tmp/x1/remote"
refuses 'may still reach it.*try again' add "${remote_uri[remote]}" # after a crash
wait_for dmioctl log add "${remote_uri[remote]}"
dmioctl log add x1/part,sector=8,count=2048
[ "$(status .log.copies)" -eq 3 ]
dmioctl log remove "${remote_uri[remote]}"
kill_remote remote
dmioctl log remove x1/part,sector=8
has_places x2/log
is_closed x1/part
[ "$(stat -c %s x1/part)" -eq 2097152 ]
again x2/log

#-----------------------------------------------------------------------
# Refused

echo text > x1/text
truncate -s 1M x1/text
cp a/a.img x1/small
truncate -s 4096 x1/small
refuses 'holds something else.*another place' add x1/text
refuses 'too small' add x1/small
refuses 'is a copy of the log already' add x2/log
refuses 'x1: is a directory' add x1
refuses 'cannot be created: No such file' add x1/none/log
refuses 'a\.img' add a/a.img
refuses "no copy of the log 'x9'|no copy of the log '.*x9'" remove x9
refuses "no copy of the log '9'" remove 9
refuses 'no copy of the log' move x9 x1/log
refuses 'holds something else' move x2/log x1/text
refuses 'last.*add another' remove x2/log
refuses 'log add: use it with SPEC' add
refuses 'log move: use it with COPY SPEC' move x2/log
has_places x2/log
[ "$(head -c 4 x1/text)" = text ]
stop_server

# What a server leaves that is killed while it writes a copy: all but the superblocks.  The same command
# takes that as the beginning of what it is to make, whichever superblock was written first.
for blocks in 0 1 '0 1'; do
  start_mirror "${arguments[@]}"
  dmioctl log add "$tmp/x1/killed"
  kill_server
  for block in $blocks; do
    dd if=/dev/zero of=x1/killed bs=4096 seek="$block" count=1 conv=notrunc status=none
  done
  mv x1/killed x1/half
  start_mirror "${arguments[@]}" degraded=yes
  dmioctl log add "$tmp/x1/half"
  dmioctl log list | grep -E 'x1/half  in use$'
  dmioctl log remove "$tmp/x1/half"
  stop_server
done

# Another mirror's.
make_regions 4M x1/o.img
start_mirror x1/o.img init=clean
stop_server
start_mirror "${arguments[@]}"
refuses 'is the log of mirror' add x1/o.img.dmlog
stop_server
start_mirror a/a.img log=none
! dmioctl log add x1/log 2> error || die "a log was added to a mirror that has none"
grep 'log=none' error
stop_server

#-----------------------------------------------------------------------
# Killed at any moment, under load: all that was written is there, and dirty chunks are known

new
stop_server
arguments=(a/a.img b/b.img)
for i in {1..12}; do
  start_mirror "${arguments[@]}"
  [ "$(status .log.copies)" -ge 1 ]
  wait_in_sync
  if [ $(( i % 2 )) -eq 1 ]; then from=a/a.img.dmlog to=x1/$i; else from=x1/$(( i - 1 )) to=x2/$i; fi
  (dmioctl log move $from $to > move.text 2>&1) &
  moving=$!
  client "write $(( i * 65536 )) 65536 $i" flush
  nap 60
  kill_server
  wait $moving || true
  rm -f a/a.img.dmlog.new
done
start_mirror "${arguments[@]}"
for i in {1..12}; do
  client "read $(( i * 65536 )) 65536 $i"
done
wait_in_sync
stop_server
same a/a.img b/b.img
