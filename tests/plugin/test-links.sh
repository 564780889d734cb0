#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg is named by a symbolic link, which is pointed at another file.  That is like
# replacing the file: the new one becomes the leg, also for the next server, and has a
# copy of the log beside it.  (S4)

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
set -x

has_copies ()
{
  [ "$(status '"\(.log.copies) of \(.log.all)"')" = "$1" ]
}

# start [ARGUMENT...]: a new mirror of a.img and $leg, which leads to d1/b.img.  d2/b.img is blank.
start ()
{
  rm -rf d1 d2 b.img dir log ./*.dmlog
  mkdir d1 d2
  make_regions 4M a.img d1/b.img d2/b.img
  point d1
  start_mirror init=clean chunk=64K a.img "$leg" "$@"
  client "write 0 1048576 0x61" flush
}

point ()
{
  ln -sfn "$1/b.img" b.img
  ln -sfn "$1" dir
}

# is_whole COPIES [ARGUMENT...]: d2/b.img is the leg, now and after a restart.
is_whole ()
{
  wait_in_sync
  wait_for has_copies "$1 of $1"
  client "write 1048576 65536 0x62" "read 0 1048576 0x61" flush
  stop_server
  same a.img d2/b.img
  start_mirror a.img "$leg" "${@:2}"
  [ "$(status .in_sync)" -eq 2 ]
  has_copies "$1 of $1"
  stop_server
}

# While it is served; the link is the file, or a directory on the way to it.
for leg in dir/b.img b.img; do
  start
  point d2
  logged 'region 1 \(.*b\.img\) has failed'
  is_whole 2
  [ ! -e d1/b.img.dmlog ]
  # The new file and its copy of the log are enough.
  rm a.img a.img.dmlog
  start_mirror "$leg" degraded=yes
  client "read 0 1048576 0x61" "read 1048576 65536 0x62"
  stop_server
done

start log=log
point d2
logged 'region 1 \(b\.img\) has failed'
is_whole 1 log=log

# While the user has failed it.  The old file stays, is gone with its directory, or is what has moved.
for old in stays gone moved; do
  start
  dmioctl fail d1/b.img
  client "write 0 65536 0x63" "write 0 65536 0x61" flush
  case $old in
    gone) rm -r d1 ;;
    moved) rm -r d2; mv d1 d2 ;;
  esac
  point d2
  dmioctl add d2/b.img
  is_whole 2
  [ ! -e d1/b.img.dmlog ]
done

# While no server runs; the new file is blank, or an old copy with the log of that time.
for new in blank old; do
  start
  stop_server
  if [ $new = old ]; then
    cp -p d1/* d2
    start_mirror a.img b.img
    client "write 2097152 65536 0x63" flush
    stop_server
  fi
  point d2
  start_mirror b.img a.img
  client "read 0 1048576 0x61"
  wait_in_sync
  wait_for has_copies "3 of 3"
  dmioctl log remove "$tmp/d1/b.img.dmlog"
  is_whole 2
done

# It leads nowhere at the start, as its disk is not mounted yet.
start
stop_server
rm -r d2
mv d1 away
start_mirror a.img b.img degraded=yes
[ "$(state 1)" = missing ]
client "write 0 65536 0x63" "write 0 65536 0x61" flush
mv away d2
point d2
is_whole 2

# It leads to a leg of another mirror: that is overwritten only if the user says so.
meet_other_mirror ()
{
  start "${@:2}"
  "${nbdkit[@]}" -U - "$DMIO_PLUGIN" d2/b.img init=clean --run true
  point d2
  logged 'd2/b\.img\.dmlog is the log of .*--overwrite'
  ! dmioctl add b.img || die "a leg of another mirror was added"
  [ "$(state 1)" = failed ]
  holds d2/b.img 0 1048576 0
  dmioctl add --overwrite b.img
  is_whole "$@"
}
meet_other_mirror 2
meet_other_mirror 1 log=log

start log=log
stop_server
"${nbdkit[@]}" -U - "$DMIO_PLUGIN" d2/b.img init=clean --run true
point d2
refused_mirror 'd2/b\.img\.dmlog is the log of' a.img b.img log=log
holds d2/b.img 0 1048576 0

# log=none knows a leg that has missed writes also when the link leads elsewhere, and is wary of a copy of it.
start
dmioctl fail 1
client "write 0 65536 0x63" flush
stop_server
cp -p d1/* d2
rm b.img
refused_mirror "log=none: region 'd1/b.img' is out of sync" a.img d1/b.img log=none
refused_mirror "log=none: region 'd2/b.img' may be a leg that has missed writes" a.img d2/b.img log=none
