#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q20: all hosts know which machines are announced as away, whichever machines are off.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# reboot_with DATE MACHINE...: they have stored their announcements then, in an earlier boot.
reboot_with ()
{
  local m
  for m in "${@:2}"; do
    sed -i "s/^boot=.*/boot=earlier/; s/^date=.*/date=$(date -d "$1" +%s%N)/" "$m/.away"
  done
}

for m in n s w e; do
  boot $m
done
for host in two one; do
  on $host
  dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"
done
exits 1 'give a time' machine away --for soon "$(at n)"
exits 1 'machine list' machine away "$(at slip)"

dmioctl machine away "$(at n)"
on two
exits 0 'n.sock is announced as away' machine list
exits 1 'n.sock: is away' create vol --size 4M --copies 4

# The end outranks what a machine has kept that was off, and is passed on to that.
kill_named n
kill_named s
machine_has n '.reachable, .away' 'false true'
exits 0 's.sock.*has not stored' machine back "$(< n/.machine)"
boot s
machine_has n .away false
dmioctl machine add "$(at s)"
kill_named w
kill_named e
machine_has n .away false
exits 1 'no other machine' machine away "$(at s)"
boot w
boot e

# A machine that is off can be announced, also after a host whose clock was far ahead.
sed -i 's/^sequence=/&9/' w/.away
dmioctl machine away --for 100000h "$(at n)"
machine_has n '.away, .away_seconds > 99999 * 3600' 'true true'

# A date counts only when no uptime does, and brings back nothing that has run out.
reboot_with '20 years ago' s w
machine_has n .away true
reboot_with '20 years ago' e
machine_has n .away false
reboot_with tomorrow s w e
machine_has n .away false

dmioctl machine away --for 1s "$(at n)"
wait_for machine_has n .away false
stop_named s w e
