#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The resource agent for Pacemaker: each action has the status that OCF wants, also when another node has taken over.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
requires xmllint libxml2-utils
set -x

PATH=${DMIOCTL%/*}:$PATH
export HA_RSCTMP=$tmp/state OCF_RESKEY_plugin=$DMIO_PLUGIN

# agent NODE ACTION STATUS
agent ()
{
  local status=0
  [ "$2" != start ] || [ -S "state/dmio-$1.ctl" ] || rm -f "$1.sock"
  OCF_RESOURCE_INSTANCE=$1 OCF_RESKEY_listen="-U $tmp/$1.sock" bounded sh "$srcdir/../examples/failover/dmio" "$2" ||
    status=$?
  [ $status -eq "$3" ]
}

at_exit 'for node in one two; do agent $node stop 0; done'

agent one meta-data 0 | xmllint --noout -
agent one validate-all 6
agent one promote 3
new_majority 4M
export OCF_RESKEY_parameters="${majority[*]}"
agent one validate-all 0
bounded sh "$srcdir/../examples/failover/dmio" validate-all 2> listen.log
grep "warning: listen is not set" listen.log
agent one monitor 7
agent one stop 0
agent one start 0
agent one start 0
agent one monitor 0
uri=$(uri_of one) client "write 0 4096 1"

agent two start 0
wait_for agent one monitor 7
agent one stop 0
uri=$(uri_of two) client "read 0 4096 1"

kill_named a x
agent two monitor 0
kill_named y
wait_for agent two monitor 1
agent two stop 0
agent two monitor 7
agent one start 1
stop_named b z
