#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A replace is cancelled before or while its vote moves (Q4).  The voters are then as before, also if
# they were an even number; or a rebuild makes the volume whole.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# half_replaced NAME MACHINE...: the server has ended while the vote of n was moving to e, and then e
# has died.  The MACHINEs are the other voters.
half_replaced ()
{
  dmioctl -m "$1" pause
  dmioctl -m "$1" replace "$(at n)" "$(at e)"
  dmioctl -m "$1" add "$(at e),witness"
  dmioctl stop "$1"
  mark_move "$1" n e "${@:2}"
  kill_named e
}

for m in n s w e f; do
  boot $m
done
random_file data 4M
on one

# A witness that was to get the leg stays a witness.
dmioctl create four --size 4M "$(at n)" "$(at s)" "$(at w)" "$(at f),witness"
dmioctl -m four pause
dmioctl -m four replace "$(at n)" "$(at f)"
dmioctl -m four replace --cancel "$(at n)"
has four 3 4

# A new machine loses the vote that it has just got.
half_replaced four s w f
dmioctl start four
dmioctl -m four replace --cancel "$(at n)"
has four 3 4
dmioctl destroy --data --yes four

# With n dead too, its vote goes to e, and its leg stays when the rebuild cancels the replace.
boot e
boot g
dmioctl create three --size 4M "$(at n)" "$(at s)" "$(at w)"
bounded nbdcopy --flush data "$(dmioctl uri three)"
half_replaced three s w
kill_named n
dmioctl machine add "$(at f)" "$(at g)"
dmioctl start three
dmioctl -m three resume
dmioctl -m three set rebuild-after=1s
wait_for listed three '.whole, .in_sync' 'true 3'
serves three data
dmioctl stop three
stop_named s w f g
