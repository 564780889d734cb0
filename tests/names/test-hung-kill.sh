#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A server that is killed while a thread waits for one leg does not keep the next from the other (P2).  The leg that
# hangs is not used before the last request of the dead server has ended.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
requires_python_nbd
set -x

has_closer ()
{
  { grep -ls "(dmio-closer) . $1 " /proc/[0-9]*/stat || true; } | grep .
}

# The closer of a call that is only slow may end again.  That of a hang keeps its process id.
has_lasting_closer ()
{
  local before
  before=$(has_closer "$1") && sleep 0.3 && [ "$(has_closer "$1")" = "$before" ]
}

has_problem ()
{
  status m . | grep "\"$1\""
}

make_frozen_leg 4M
truncate -s 96M disk frozen/disk
attach disk
healthy_disk=$loop
attach frozen/disk
hanging_disk=$loop

for legs in "legs/a.img $leg" "$healthy_disk $hanging_disk"; do
  # shellcheck disable=SC2086
  dmioctl create m --size 4M $legs
  restart_with m timeout=3
  uri=$(dmioctl uri m)
  client "write 0 4096 1" flush
  dmioctl wait
  server=$(< "$DMIO_ROOT/run/dmio/m/pid")
  hang
  client "write 4096 4096 2" flush 2> /dev/null &
  wait_for has_lasting_closer "$server"
  kill -KILL "$server"
  wait_for dmioctl start m

  # This one has met the hang at its start.
  server=$(< "$DMIO_ROOT/run/dmio/m/pid")
  kill -KILL "$server"
  wait_for dmioctl restart m
  client "read 0 4096 1" "write 4096 4096 3" flush
  [ "$(status m '.legs[1].state')" != 'in sync' ]
  go_on
  dmioctl wait
  dmioctl scrub m --wait | grep 'no difference'
  client "read 4096 4096 3"
  dmioctl destroy m
done

dmioctl create m --size 4M legs/c legs/d legs/e
dmioctl wait
sed -i "s,^state=.*,state=$tmp/frozen/m.state\ntimeout=1," "$DMIO_ROOT/etc/dmio/m.conf"
dmioctl restart m
server=$(< "$DMIO_ROOT/run/dmio/m/pid")
hang
dmioctl fail 2 &
wait_for has_closer "$server"
wait_for has_problem state-unwritable
exits 1 'its file system does not answer' status m --check
go_on
wait $!
dmioctl stop m

# The kernel may close the sockets of a killed server before its legs.  This process is in that state.
for command in start restart; do
  mkdir -p "$DMIO_ROOT/run/dmio/m"
  python3 -c 'import ctypes, fcntl, os, threading
leg = open("legs/c", "r+")
fcntl.lockf(leg, fcntl.LOCK_EX)
with open("/proc/self/comm", "w") as name:
    name.write("nbdkit")
threading.Timer(1, os._exit, [0]).start()
open("dying", "w")
ctypes.CDLL(None).pthread_exit(0)' &
  echo $! > "$DMIO_ROOT/run/dmio/m/pid"
  wait_for rm dying
  wait_for eval '! grep -qs . /proc/$!/cmdline'
  dmioctl $command m
  dmioctl stop m
done
