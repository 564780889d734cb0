#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg whose times say nothing (an NBD server) is another disk, or an old copy of
# it, after a restart, or when it returns: its blocks say so.  After a restart
# nobody knows which leg is right, so the start is refused and names both; when it
# returns it is copied anew.  And the user can say that a leg has nothing.  (S4)

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/remotes.sh
. "$srcdir/lib/remotes.sh"
requires_python_nbd
set -x

# restored FILE...: as they were when they were saved, also their times.
save ()
{
  rm -rf saved
  mkdir saved
  cp -p "$@" saved
}
restored ()
{
  local file
  for file; do
    cp -p "saved/$file" "$file.new"
    mv "$file.new" "$file"
  done
}

make_regions 4M a.img b.img c.img
start_remote b nbdkit file "$tmp/b.img"
start_remote c nbdkit file "$tmp/c.img"
legs=(a.img "${remote_uri[b]}" "${remote_uri[c]}")

# A host, or a server, is set back to an earlier state.
for what in "a.img a.img.dmlog" b.img c.img; do
  read -r -a files <<< "$what"
  rm -f a.img.dmlog
  kill_remote b c
  make_regions 4M a.img b.img c.img
  restart_remote b
  restart_remote c
  start_mirror init=clean "${legs[@]}"
  client "write 0 65536 0x11" flush
  stop_server
  save "${files[@]}"
  sleep 0.05
  start_mirror "${legs[@]}"
  client "write 0 65536 0x22" flush
  stop_server
  kill_remote b c
  restored "${files[@]}"
  restart_remote b
  restart_remote c
  if [ "${files[0]}" = a.img ]; then  # another file, which is unverified
    start_mirror "${legs[@]}"
    client "read 0 65536 0x22"
    wait_in_sync
    stop_server
    same a.img b.img
    continue
  fi
  refused_mirror "regions '.*(a\.img|b\.sock|c\.sock).*' and '.*[bc]\.sock.*differ in the block at offset 0,.*add --full" \
                 "${legs[@]}"
done

# What the message says is what helps; here it is c that is old.
start_mirror degraded=yes a.img "${remote_uri[b]}"
client "read 0 65536 0x22"
dmioctl add --full "${remote_uri[c]}"
wait_in_sync
client "read 0 65536 0x22"
stop_server
same a.img b.img c.img

# It returns blank while the mirror is served.
start_mirror "${legs[@]}"
client "write 1048576 1048576 0x33" flush
kill_remote b
wait_for has_state 1 failed
make_regions 4M b.img
restart_remote b
wait_in_sync
logged "region 1 \($(region b)\) is not what it was"
client "read 0 65536 0x22" "read 1048576 1048576 0x33"
stop_server
same a.img b.img c.img

# The same, while nobody reads or writes: nothing seems to be lost.
for disk in blank old; do
  start_mirror "${legs[@]}"
  client "read 0 65536 0x22"
  kill_remote b
  if [ $disk = blank ]; then
    make_regions 4M b.img
  else
    printf 'old' | dd of=b.img conv=notrunc status=none
  fi
  restart_remote b
  logged "region 1 \($(region b)\) is not what it was"
  wait_in_sync
  for _ in 1 2 3; do
    client "read 0 65536 0x22" "read 1048576 1048576 0x33"
  done
  stop_server
  same a.img b.img c.img
done

# All servers were away, and only that with a blank disk is back: what the other has is not overwritten.
start_mirror "${remote_uri[b]}" "${remote_uri[c]}" log=bc.log init=clean
client "read 0 65536 0x22"
kill_remote b c
make_regions 4M b.img
restart_remote b
can_read ()
{
  client "read 0 65536 0"
}
wait_for can_read
restart_remote c
wait_for has_state 1 failed
status '.legs[1].stuck' | grep -x true
logged "region 1 .* differs from region 0 .* both were away at the same time"
stop_server
start_mirror "${remote_uri[b]}" "${remote_uri[c]}" log=bc.log
[ "$(state 1)" = failed ]
cmp a.img c.img
dmioctl add --full 1            # the user prefers the blank one
wait_in_sync
stop_server
same b.img c.img

# After a crash a file is set back to its state when the mirror was quiet last, and the other leg has no times.
make_regions 4M a.img b.img
kill_remote b c
restart_remote b
rm -f a.img.dmlog
start_mirror a.img "${remote_uri[b]}" init=clean timeout=2
client "write 0 65536 0x11" flush
is_quiet ()
{
  log_is_clean a.img.dmlog
}
wait_for is_quiet
save a.img
client "write 0 65536 0x22" flush
kill_server
restored a.img
start_mirror a.img "${remote_uri[b]}" timeout=2
client "read 0 65536 0x22" "read 0 65536 0x22"
wait_in_sync
stop_server
same a.img b.img

# A disk that does not show its holes returns blank, and has held little.
kill_remote b
make_regions 4M a.img b.img
rm -f a.img.dmlog
start_remote b nbdkit --filter=noextents file "$tmp/b.img"
start_mirror a.img "${remote_uri[b]}" init=clean
client "write 40960 4096 0x44" flush
wait_for is_quiet
dmioctl fail 1
make_regions 4M b.img
kill_remote b
restart_remote b
dmioctl add 1
wait_in_sync
stop_server
same a.img b.img
kill_remote b

# The server of the only copy of the log returns with an old one, while nobody needs it: that is written anew, or the next
# start would believe that both legs are in sync.
make_regions 4M a.img b.img
make_regions 6M g.img
start_remote g nbdkit file "$tmp/g.img"
start_mirror a.img b.img "log=${remote_uri[g]}" init=clean
client "write 0 65536 0x11" flush
wait_for log_is_clean g.img
cp g.img g.old
dmioctl fail 1
client "write 0 65536 0x22" flush
kill_remote g
cp g.old g.img
restart_remote g
logged 'log copy .*g\.sock.*(has been made anew|it is in use)' # the latter if something was just to be recorded
kill_server
start_mirror b.img a.img "log=${remote_uri[g]}" timeout=2
client "read 0 65536 0x22" "read 0 65536 0x22"
[ "$(state 1)" = failed ]
stop_server
kill_remote g

# A disk with a leg and the copy of the log beside it is set back, where the samples are
# alike: the copy shows it.  (Files, which have no times if they have two parts.)
for what in a.img b.img; do
  make_regions 16M a.img b.img
  legs=()
  for file in a.img b.img; do
    legs+=("$file,sector=16384" "log=$file,count=16384")
  done
  start_mirror init=clean chunk=64K "${legs[@]}"
  client "write 0 4096 0x11" flush
  stop_server
  save $what
  start_mirror "${legs[@]}"
  client "write 8192 4096 0x22" flush
  stop_server
  restored $what
  start_mirror "${legs[@]}"
  logged "log copy $what,.* was set back"
  logged "region . \\($what,.*is out of sync \\(it was set back"
  client "read 8192 4096 0x22" "read 8192 4096 0x22" "read 8192 4096 0x22"
  wait_in_sync
  client "read 8192 4096 0x22" "read 0 4096 0x11"
  stop_server
  cmp -i 8388608 a.img b.img
  # And alone it is as good as any other.
  start_mirror "${legs[@]}"
  [ "$(status .in_sync)" -eq 2 ]
  stop_server
done
