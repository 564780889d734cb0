#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The log knows the members and the settings (M1), old command lines go on working (M2), a copy leaves
# the original alone (M3), spares step in, and degraded=auto takes no outdated leg.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"
requires_python_nbd
set -x

# has_legs NAME...: these files, and no others, are the legs.
has_legs ()
{
  [ "$(status '[.legs[].spec | sub(".*/"; "") | sub(",.*"; "")] | sort | join(" ")')" = "$*" ]
}

mkdir m
make_regions 4M m/a m/b m/c m/d
start_mirror m/a m/b,write-mostly init=clean quorum=2 name=home
client "write 0 65536 0x11" flush
stop_server

# One leg is enough.  A setting is overridden for one run, and changed by 'set'.
start_mirror m/a quorum=1
has_legs a b
[ "$(status '[.in_sync, .quorum, .name] | join(" ")')" = '2 1 home' ]
status '.legs[1].spec' | grep write-mostly
stop_server
start_mirror m/b
[ "$(status .quorum)" = 2 ]
! dmioctl set quorum=3 || die "no write could succeed"
dmioctl set quorum=
stop_server

# A copy; and one that lacks a leg, also at its second start.
before=$(fingerprint m)
cp -a m whole
cp -a m half
rm half/b*
start_mirror whole/a
client "read 0 65536 0x11" "write 0 65536 0x22" flush
wait_in_sync 120
stop_server
same whole/a whole/b
start_mirror half/a degraded=yes
client "write 0 65536 0x33" flush
stop_server
start_mirror half/a
client "read 0 65536 0x33"
! dmioctl add "$tmp/m/b" || die "a leg of the original was taken"
stop_server
[ "$(fingerprint m)" = "$before" ]

# Nothing vouches for any leg (L4).
touch m/a m/b
start_mirror m/a m/b
client "read 0 65536 0x11"
wait_in_sync 120

# A spare replaces a leg that stays away.  The first command line goes on working.
dmioctl spare add "$tmp/m/d"
dmioctl spare add "$tmp/m/c"
! dmioctl log add "$tmp/m/d" || die "a spare was taken for the log"
dmioctl spare remove "$tmp/m/d"
stop_server
mv m/b m/b.dead
start_mirror m/a m/b degraded=yes spare-after=1s
wait_for has_legs a c
[ "$(status '.spares | length')" = 0 ]
stop_server
mv m/b.dead m/b
start_mirror m/a m/b state=state degraded=auto
logged "'m/b': is no leg of the mirror any more"
has_legs a c
stop_server

# state= finds the members, and shows that an old image of them is outdated.
cp -a m old
start_mirror state=state degraded=auto
client "read 0 65536 0x11" "write 0 65536 0x44" flush
stop_server
cp -a m/c m/c.dmlog .
cp -a old/a old/a.dmlog old/c old/c.dmlog m
refused_mirror 'outdated: state=' m/a state=state degraded=auto

# If the user starts from the old image all the same, the leg with the newer data is foreign (L3).
rm m/c.dmlog
mv m/c away
start_mirror m/a degraded=yes
stop_server
cp -a c away
mv away m/c
cp -a c.dmlog m
start_mirror m/a m/c
has_state 1 missing
logged 'm/c.*written while a copy of the log was missing.*add --overwrite'
holds m/c 0 65536 0x44
same c.dmlog m/c.dmlog
! dmioctl add 1 || die "newer data was given up"
dmioctl add --overwrite 1
wait_in_sync 120
stop_server
same m/a m/c

# So is one that was used alone, after its label was moved away.
start_mirror m/a degraded=yes
stop_server
start_mirror m/c degraded=yes
client "write 0 65536 0x55" flush
stop_server
mv m/c.dmlog away
start_mirror m/a
has_state 1 failed
stop_server
holds m/c 0 65536 0x55

# degraded=auto does not take the other side of a split brain, however far that has come.
mkdir split
make_regions 4M split/a split/b split/c
start_mirror split/a split/b split/c init=clean state=split/state
stop_server
start_mirror split/a degraded=yes state=split/state
client "write 0 4096 0x66" flush
stop_server
rm split/a split/a.dmlog
start_mirror split/b split/c degraded=yes
client "write 0 4096 0x77" flush
stop_server
start_mirror split/b degraded=yes
stop_server
refused_mirror 'outdated: state=' split/b state=split/state degraded=auto
