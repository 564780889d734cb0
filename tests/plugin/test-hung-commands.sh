#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A leg hangs with its sidecars, and never goes on.  No command waits for it, and it can be replaced
# and removed (P2).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
requires_python_nbd
set -x

is_refused ()
{
  local status=0
  dmioctl "${@:2}" 2> refusal || status=$?
  [ $status -eq 1 ] && grep "$1" refusal
}

has_scrubbed ()
{
  [ "$(status .scrub.state)" != running ]
}

is_gone ()
{
  [[ $(dmioctl status) != *"$leg"* ]]
}

for kind in ${DMIO_KINDS:-fuse frozen loop}; do
  rm -f [acde].img* extra.log*
  make_regions 8M {a,c,d,e}.img
  "make_${kind}_leg" 8M
  start_mirror "$leg,timeout=2" a.img init=clean integrity=on "state=$tmp/a.img.state"
  client "write 0 65536 0x61" flush
  dmioctl scrub start
  wait_for has_scrubbed
  hang
  client "write 4096 4096 0x62" flush
  has_state 0 failed
  told leg-failed
  sleep 1.5 # until the kernel has forgotten what FUSE has said of the names

  dmioctl log list
  dmioctl rename 0 sick
  dmioctl set spare-after=1h
  dmioctl spare add "$tmp/e.img"
  dmioctl spare remove "$tmp/e.img"
  dmioctl log add "$tmp/extra.log"
  dmioctl log remove "$tmp/extra.log"
  dmioctl add "$tmp/c.img"
  wait_for has_state 2 "in sync"
  dmioctl scrub start
  wait_for has_scrubbed
  dmioctl integrity off
  dmioctl integrity on
  is_refused . grow
  dmioctl fail "$leg"
  is_refused 'does not answer' add "$leg"
  is_refused 'does not answer' add --full 0
  is_refused . move 0 "$tmp/e.img"
  dmioctl replace 0 "$tmp/d.img"
  wait_for is_gone
  wait_in_sync 120
  client "write 8192 4096 0x63" flush

  # The kernel keeps the process, but it has ended in order.
  kill "$server_pid"
  wait_for test ! -e "$control"
  wait_for log_is_clean a.img.dmlog
  go_on
  wait "$server_pid"
  forget_server "$server_pid"
  same a.img c.img d.img
  holds d.img 4096 4096 0x62
done

# A client does not wait for a server that the user has failed.
has_old_request ()
{
  status '.legs[0].oldest_request >= 1' | grep true
}

rm -f a.img*
make_regions 8M a.img
make_server_leg 8M
start_mirror "$leg" a.img init=clean timeout=1h
hang
client "write 0 4096 0x64" flush &
writer=$!
wait_for has_old_request
dmioctl fail 0
wait $writer
go_on
stop_server
stop_named server

# Nor does a command wait for another leg, whose hang no request has shown yet.
rm -f [acd].img*
make_regions 8M {a,c,d}.img
make_server_leg 8M
start_mirror "$leg" {a,c,d}.img init=clean timeout=1h
hang
dmioctl fail 2
dmioctl remove 3
dmioctl fail 0
client "write 0 4096 0x65" flush
stop_server
go_on
stop_named server
