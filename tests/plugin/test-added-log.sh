#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A region that is added while the mirror is served has its copy of the log at once, so
# the mirror survives the loss of all others.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
requires strace strace
set -x

# copies: those in use, of all.
copies ()
{
  status '"\(.log.copies) of \(.log.all)"'
}

# new [ARGUMENT...]: a mirror of a/a.img and b/b.img, and a file for a third leg.
new ()
{
  rm -rf a b c
  mkdir a b c
  make_regions 4M a/a.img b/b.img c/c.img
  start_mirror a/a.img b/b.img init=clean "$@"
  client "write 0 65536 0x11" flush
}

# It is in use when add returns: all other disks are lost at once.
new
dmioctl add "$tmp/c/c.img"
[ "$(copies)" = "3 of 3" ]
wait_in_sync
client "write 65536 65536 0x22" flush
kill_server
rm -r a b
start_mirror c/c.img degraded=yes
client "read 65536 65536 0x22"
stop_server

# All are there at the next start, which needs no word of the user.
new
dmioctl add "$tmp/c/c.img"
wait_in_sync
kill_server
start_mirror a/a.img b/b.img c/c.img
[ "$(copies)" = "3 of 3" ]
not_logged 'c\.img\.dmlog'
stop_server

# A deleted file of 'log add' is made again only on the user's word (L7).
new
dmioctl log add "$tmp/c/log"
stop_server
rm c/log
start_mirror a/a.img b/b.img degraded=yes
[ ! -e c/log ]
dmioctl log remove "$tmp/c/log"
dmioctl log add "$tmp/c/log"
[ "$(copies)" = "3 of 3" ]
dmioctl wait --timeout "$patience"
stop_server

# What lies there already: nothing, an old state of this log, part of a file.
for old in blank older torn; do
  new
  case $old in
    blank) truncate -s 1M c/c.img.dmlog ;;
    older) cp a/a.img.dmlog c/c.img.dmlog
           dmioctl fail 1
           dmioctl add 1
           wait_in_sync
           wait_for eval '[ "$(copies)" = "2 of 2" ]' ;;
    torn) cp a/a.img.dmlog c/c.img.dmlog
          dd if=/dev/urandom of=c/c.img.dmlog bs=4096 count=2 conv=notrunc status=none ;;
  esac
  dmioctl add "$tmp/c/c.img"
  [ "$(copies)" = "3 of 3" ]
  wait_in_sync
  stop_server
  start_mirror a/a.img b/b.img c/c.img
  [ "$(copies)" = "3 of 3" ]
  stop_server
done

# A copy that cannot be made is named in one line, and the leg is added all the same.
for what in directory small link; do
  new
  case $what in
    directory) mkdir c/c.img.dmlog ;;
    small) echo text > c/c.img.dmlog ;;
    link) ln -s /nowhere/log c/c.img.dmlog ;;
  esac
  dmioctl add "$tmp/c/c.img"
  wait_in_sync
  [ "$(logged 'c\.img\.dmlog' | wc -l)" -eq 1 ]
  [ "$(copies)" = "2 of 2" ]
  [ $what != small ] || [ "$(cat c/c.img.dmlog)" = text ]
  stop_server
  same a/a.img c/c.img
done

# An add that fails leaves no file; with log=, there is none beside a leg.
new
truncate -s 1M c/c.img
! dmioctl add "$tmp/c/c.img" || die "a region was added that is too small"
[ ! -e c/c.img.dmlog ]
stop_server
new log=log
dmioctl add "$tmp/c/c.img"
wait_in_sync
[ ! -e c/c.img.dmlog ]
[ "$(copies)" = "1 of 1" ]
stop_server

# The server is killed while it adds the leg.  The next start knows whether it is one.
for delay in 0.02 0.03 0.04 0.05 0.06 0.07 0.08 0.09 0.1 0.12 0.15 0.2; do
  new
  (dmioctl add "$tmp/c/c.img" 2> error) &
  adding=$!
  sleep $delay
  kill_server
  wait $adding || true
  legs=(a/a.img b/b.img)
  if "${no_aslr[@]}" "$DMIOCTL" log a/a.img.dmlog | grep 'c\.img  '; then
    legs+=(c/c.img)
  else
    [ ! -e c/c.img.dmlog ]
  fi
  start_mirror "${legs[@]}"
  wait_in_sync
  [ "$(copies)" = "${#legs[@]} of ${#legs[@]}" ]
  client "read 0 65536 0x11"
  stop_server
  same "${legs[@]}"
done

# It is killed when the file for a copy has no size yet: the next start does not find half a file.
rm -rf a b
mkdir a b
make_regions 4M a/a.img b/b.img
! bounded strace -f -qq -o trace -e trace=ftruncate -e inject=ftruncate:signal=KILL \
  "${nbdkit[@]}" -f -U "$tmp/killed.sock" "$DMIO_PLUGIN" a/a.img b/b.img init=clean ||
  die "the server was not killed"
grep ftruncate trace
start_mirror a/a.img b/b.img init=clean
[ "$(copies)" = "2 of 2" ]
stop_server
