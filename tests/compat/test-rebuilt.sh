#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A volume of d8e7ba04 is rebuilt, drained, pruned and destroyed on leg servers of both releases.  In
# between, that release takes over what today's has recorded (U2).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
set -x

earlier=d8e7ba04

is_whole_on ()
{
  has vm 3 3 && status vm '.log.places[].place' | grep "/$1.sock"
}

build_release $earlier
boot n zone=first
boot f zone=second
use_release $earlier
for m in s w e; do
  boot $m
done
on one
dmioctl machine add "$(at n)" "$(at s)" "$(at w)" "$(at e)"
dmioctl create vm --size 4M "$(at n)" "$(at s)" "$(at w)"
random_file data 4M
bounded nbdcopy --flush data "$(dmioctl uri vm)"
dmioctl stop vm

use_release today
dmioctl start vm
dmioctl -m vm set rebuild-after=1s
kill_named w
wait_for is_whole_on e
same data e/vm/leg.img
dmioctl -m vm set rebuild-after=1h
dmioctl machine away "$(at w)" --for 1h
dmioctl stop vm

# The leg server that has stored the announcement goes back to the earlier release, too.
use_release $earlier
stop_named n
boot n
boot w
dmioctl start vm
wait_for is_whole_on e
serves vm data
dmioctl machine drain "$(at s)" --to "$(at f)"
dmioctl stop vm

use_release today
dmioctl start vm
wait_for is_whole_on f
serves vm data
[ "$(status vm '.settings["rebuild-after"]')" = 1h ]
dmioctl machine prune --yes
[ ! -e w/vm/leg.img ]
[ ! -e s/vm/leg.img ]
[ "$(dmioctl destroy --data --yes --json vm | jq .complete)" = true ]
[ -z "$(find n s w e f -name leg.img)" ]

# The tombstones on earlier leg servers do not hold on to an empty machine.
stop_named e
dmioctl machine remove "$(at e)"
exits 0 'no leftovers$' machine prune --yes

# An earlier host prunes the last replica of a destroyed volume.
use_release $earlier
dmioctl create last --size 4M "$(at n)" "$(at s)" "$(at f)"
use_release today
kill_named f
exits 0 'may be left' destroy --data --yes last
boot f
use_release $earlier
dmioctl machine prune --yes
use_release today
[ ! -e f/last ]
exits 0 'no leftovers$' machine prune --yes
stop_named n s w f
