#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A region that has the log of another mirror beside it may be a leg of that, also if
# no server has it open now: it is not overwritten before the user has said so.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
set -x

# uuid_of COPY
uuid_of ()
{
  "${no_aslr[@]}" "$DMIOCTL" log "$1" | sed -n 's/^log: \([^,]*\),.*/\1/p'
}

# make_other: another mirror, of o1.img and o2.img, which hold 0x77.
make_other ()
{
  make_regions 4M o1.img o2.img
  rm -f o1.img.dmlog o2.img.dmlog
  start_mirror o1.img o2.img init=clean
  client "write 0 65536 0x77" flush
  stop_server
  other=$(uuid_of o1.img.dmlog)
}

# refuses ARGUMENT...: so does add, which names the other mirror and the remedy, and
# changes nothing.
refuses ()
{
  local before
  before=$(cat o1.img o1.img.dmlog | sha256sum)
  ! dmioctl add "$@" 2> error || die "a leg of another mirror was overwritten"
  [ "$(grep -c "^dmioctl: " error)" -eq 1 ]
  grep "o1\.img\.dmlog is the log of mirror $other.*--overwrite" error
  [ "$(cat o1.img o1.img.dmlog | sha256sum)" = "$before" ]
}

for logs in "" log=log; do
  # shellcheck disable=SC2206
  arguments=(a.img b.img $logs)
  rm -f ./*.dmlog log
  make_regions 4M a.img b.img
  make_other

  # A new leg.
  start_mirror "${arguments[@]}" init=clean
  client "write 0 65536 0x11" flush
  refuses o1.img
  refuses --full o1.img
  [ "$(status '.legs | length')" -eq 2 ]
  stop_server
  start_mirror o1.img o2.img
  client "read 0 65536 0x77"
  stop_server

  start_mirror "${arguments[@]}"
  dmioctl add --overwrite o1.img
  logged "o1\.img\.dmlog, the log of mirror $other, is removed"
  wait_in_sync
  dmioctl fail o1.img
  dmioctl add o1.img
  wait_in_sync
  stop_server
  holds o1.img 0 65536 0x11
  refused_mirror 'o1\.img\.dmlog' o1.img o2.img

  # One that the mirror had before, and that is another's now.
  rm -f o2.img o1.img.dmlog
  start_mirror "${arguments[@]}" o1.img
  wait_in_sync
  stop_server
  mkdir away
  mv o1.img o1.img.dmlog away 2> /dev/null || true
  make_other
  mkdir turned-up
  mv o1.img o1.img.dmlog turned-up
  start_mirror "${arguments[@]}" degraded=yes
  mv turned-up/o1.img.dmlog turned-up/o1.img .  # in this order: it is looked for
  refuses o1.img
  dmioctl add --overwrite o1.img
  wait_in_sync
  stop_server
  holds o1.img 0 65536 0x11
  start_mirror "${arguments[@]}" o1.img
  [ "$(status .in_sync)" -eq 3 ]
  stop_server
  rm -rf away turned-up
done

# It turns up while the mirror is served, and is not taken.
make_regions 4M a.img b.img
rm -f ./*.dmlog
start_mirror a.img b.img init=clean
stop_server
mkdir away
mv b.img b.img.dmlog away
make_regions 4M b.img o2.img
start_mirror b.img o2.img init=clean
client "write 0 65536 0x77" flush
stop_server
mkdir turned-up
mv b.img b.img.dmlog turned-up
start_mirror a.img b.img degraded=yes
mv turned-up/b.img.dmlog .
mv turned-up/b.img .
logged "b.img.dmlog is the log of mirror .*--overwrite"
has_state 1 missing
holds b.img 0 65536 0x77
dmioctl add --overwrite b.img
wait_in_sync
stop_server
same a.img b.img
