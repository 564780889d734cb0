#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A spare that is a machine follows a new address (Q8), and takes the vote of a witness that is lost.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# move FROM TO: the machine gets that address.
move ()
{
  stop_named "$1"
  mv "$1" "$2"
  boot "$2"
}

has_spares ()
{
  [ "$(status vol '.spares | join(" ")')" = "$1" ]
}

# has_witness MACHINE
has_witness ()
{
  has_spares '' && has vol 2 3 && status vol '.log.places[].place' | grep "/$1.sock" &&
    [ ! -e "$1/vol/leg.img" ]
}

for m in n s w e; do
  boot $m
done
on one
dmioctl create vol --size 4M "$(at n)" "$(at s)" "$(at w),witness"
ask vol "write 0 4096 1" flush
dmioctl spare add "$(at e)"

# Two spares get each other's address.
boot d
dmioctl spare add "$(at d)"
stop_named d e
swap d e
boot d
boot e
dmioctl machine add "$(at d)" "$(at e)"
[ "$(status vol '.spares | sort | join(" ")')" = "$(at d) $(at e)" ]

# Again, and a command that is killed has got only as far as its first call.
stop_named d e
swap d e
boot d
boot e
dmioctl spare add "$(at d)"
dmioctl machine add "$(at d)" "$(at e)"
[ "$(status vol '.spares | sort | join(" ")')" = "$(at d) $(at e)" ]

# One gets the address of the other, which is off and comes back at a third.
stop_named d e
mv d c
mv e d
boot d
dmioctl machine add "$(at d)"
boot c
dmioctl machine add "$(at c)"
[ "$(status vol '.spares | sort | join(" ")')" = "$(at c) $(at d)" ]
move c e
dmioctl machine add "$(at e)"
dmioctl spare remove "$(at d)"
dmioctl machine remove "$(at d)"
stop_named d

# While the volume is served here, served elsewhere, and stopped.
move e f
dmioctl machine add "$(at f)"
has_spares "$(at f)"
move f g
(on two && dmioctl machine add "$(at n)" "$(at g)")
has_spares "$(at g)"
dmioctl stop vol
move g h
dmioctl machine add "$(at h)"
echo spare-after=1s >> "$DMIO_ROOT/etc/dmio/vol.conf"
dmioctl start vol
has_spares "$(at h)"

# The volume is idle; and then the witness is missing at the start.
kill_named w
wait_for has_witness h
boot x
dmioctl spare add "$(at x)"
dmioctl stop vol
kill_named h
dmioctl start vol
wait_for has_witness x

kill_named n
ask vol "read 0 4096 1" "write 0 4096 2" flush
dmioctl stop vol
stop_named s x
