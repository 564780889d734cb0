#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A killed server lets go of its legs and sockets even if it was still within its timeout (P2).  Here it waits for the
# file system of the state file.  If its closer is killed with it, dmioctl says what holds the mirror up.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/hangs.sh
. "$srcdir/lib/hangs.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
set -x

# Sets $closer.
find_closer ()
{
  closer=$(grep -hs "(dmio-closer) . $server " /proc/[0-9]*/stat || true)
  closer=${closer%% *}
  [ -n "$closer" ]
}

# hang_in_state_file LEG: sets $server and $closer.
hang_in_state_file ()
{
  sed -i "s,^state=.*,state=$tmp/frozen/m.state," "$config"
  dmioctl restart m
  server=$(< "$DMIO_ROOT/run/dmio/m/pid")
  hang
  dmioctl fail "$1" 2> /dev/null &
  wait_for find_closer
}

config=$DMIO_ROOT/etc/dmio/m.conf
make_frozen_leg 4M
# Legs in memory make no call that could start the closer.
dmioctl create m --size 4M "$memory"/{a,b,c}
dmioctl wait
echo timeout=1h >> "$config"

hang_in_state_file 2
kill -KILL "$server"
sed -i "s,^state=.*,state=$tmp/m.state," "$config"
wait_for dmioctl start m
go_on
wait $! || true

hang_in_state_file 1
kill -KILL "$closer" "$server"
wait_for grep -q '^State:.Z' "/proc/$server/status"
exits 1 "process $server was killed" restart m
go_on
wait $! || true
wait_for dmioctl restart m
dmioctl stop m
