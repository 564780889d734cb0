#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A witness is dead, since before the start or not.  'log list' shows it, and status names the command
# that replaces it.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# advises MACHINE: status tells how to replace that witness, and 'log list' shows it.
advises ()
{
  bounded script -qec "$(printf '%q ' "${no_aslr[@]}" "$DMIOCTL") status vol" /dev/null \
    < /dev/null > shown || :
  grep -F "replace '$(at "$1")' NEW,witness" shown &&
    dmioctl -m vol log list | grep "/$1.sock.* not in use"
}

for m in n s w e; do
  boot $m
done
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w),witness"
kill_named w
dmioctl restart vol
advises w
[ "$(status vol '.log.unopened | length')" = 1 ]
dmioctl -m vol replace "$(at w)" "$(at e),witness"
wait_for is_on vol 2 e
[ "$(status vol '.log.unopened | length')" = 0 ]

kill_named e
ask vol "write 0 4096 1" flush
wait_for advises e

# A machine with a leg is no witness.
boot e
wait_for is_on vol 2 e
kill_named s
dmioctl restart vol
advises s && die "a leg is taken for a witness"
grep witness shown && die "a leg is taken for a witness"
dmioctl -m vol log list | grep "/s.sock.* not in use"
dmioctl stop vol
stop_named n e
