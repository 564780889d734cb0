#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A rebuild that has no room to end is cancelled (Q19).

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# begin NAME: its rebuild from w to e is paused.
begin ()
{
  dmioctl -m "$1" pause
  kill_named w
  wait_for eval "status $1 .rebuild.state | grep running"
}

small e 24
for machine in n s w e f; do
  boot $machine
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"

# The old machine returns, so the replace would wait for the snapshots.
dmioctl create a --size 8M --rebuild-after 1s "$(at n)" "$(at s)" "$(at w)"
for i in 1 2 3; do
  ask a "write 0 $(( 8 << 20 )) $i" flush
  dmioctl snapshot create a@s$i
done
begin a
boot w
wait_for eval 'status a ".legs | all(.reachable)" | grep true'
dmioctl -m a resume
wait_for has a 3 3
dmioctl destroy --data --yes a

# The new machine runs full.
random_file data 12M
dmioctl create b --from data --rebuild-after 1s "$(at n)" "$(at s)" "$(at w)"
begin b
fallocate -l 18M e/.other
dmioctl -m b resume
wait_for eval 'status b .rebuild.state | grep blocked'
dmioctl machine add "$(at f)"
wait_for is_on b 3 f
same data f/b/leg.img
dmioctl machine prune --yes "$(at e)"
[ ! -e e/b ]
dmioctl stop b
stop_named n s e f
