#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Messages are true, reach whoever gave the command, and advise nothing that loses data.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
set -x

# lacks REGEXP FILE
lacks ()
{
  if grep -E -- "$1" "$2"; then die "$2 says '$1'"; fi
}

# A new leg has missed nothing, also if its first resync was interrupted.
random_file a.img 4M
make_regions 4M b.img
start_mirror a.img b.img init=sync resync-rate=64K
logged 'is out of sync \(it is new\)'
kill_server
refused_mirror 'has a log already.*leave out init=' a.img b.img init=sync
lacks remove refused.log
start_mirror a.img b.img
wait_in_sync 120
lacks 'missed writes' "$server_log"

# Nor has it had another size.
make_regions 1M small.img
if dmioctl add small.img 2> error; then die "it is too small"; fi
grep 'less than the volume.*make it larger' error

# Growth is no crash: online, at the start after that, and at a start with grow=yes.
dmioctl pause
truncate -s 8M a.img b.img
dmioctl grow
dmioctl status > shown
grep 'may differ' shown
lacks 'crash|ended' shown
stop_server
truncate -s 12M a.img b.img
start_mirror a.img b.img grow=yes
logged 'may differ between the legs'
lacks 'did not end in order' "$server_log"
stop_server

# Places for the log that are too small.  Only a blank file may be removed.
rm ./*.dmlog
make_regions 1T a.img b.img
make_regions 1M log
refused_mirror 'too small: it has 16 sectors.*count=' a.img b.img log=log,count=16 init=clean
make_regions 4K log
refused_mirror 'too small.*is blank: remove' a.img b.img log=log init=clean
echo precious >> log
refused_mirror 'too small.*not blank' a.img b.img log=log init=clean
lacks remove refused.log
random_file log 5M
refused_mirror 'no valid superblock' a.img b.img log=log init=clean
lacks remove refused.log

# The chunks fit the place, unless the user has chosen them.  Its size need be no multiple of 512.
make_regions 1MB log
refused_mirror 'chunk=2097152: .*too small' a.img b.img log=log init=clean chunk=2M
start_mirror a.img b.img log=log init=clean
[ "$(status .chunk_size)" -eq $(( 32 << 20 )) ]
stop_server
start_mirror a.img b.img log=log
stop_server
random_file notes 1000001
refused_mirror "'notes': holds something else" a.img b.img log=log log=notes

# What cannot be a log.
make_regions 4M a.img b.img
for kind in fifo directory socket huge; do
  case $kind in
    fifo) mkfifo b.img.dmlog ;;
    directory) mkdir b.img.dmlog ;;
    socket) "$python" -c 'import socket; socket.socket(socket.AF_UNIX).bind("b.img.dmlog")' ;;
    huge) truncate -s 1T b.img.dmlog ;;
  esac
  for place in '' log=b.img.dmlog; do
    refused_mirror 'b\.img\.dmlog.*is (a special file|a directory|too large)' \
                   a.img b.img init=clean ${place:+"$place"}
  done
  rm -d b.img.dmlog
done

# Whoever adds a leg hears that it has got no log.
start_mirror a.img init=clean integrity=on
mkfifo b.img.dmlog
dmioctl add b.img 2> said
grep 'b\.img\.dmlog.*special file' said
wait_in_sync 120
stop_server

# Whoever removes one hears of the files that stay.
is_root || exit 0
rm b.img.dmlog
start_mirror a.img b.img
stop_server
chmod 755 "$tmp"
start_mirror --user 65534 --group 65534 a.img b.img
dmioctl remove b.img 2> said
grep 'b\.img\.dmlog is not used any more.*Permission denied' said
grep 'b\.img\.dmsum is not used any more' said
stop_server
