#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The file systems of a mirror of files run full (E10).

# shellcheck source=space/space.sh
. "$(dirname "$0")/space.sh"
set -x

# Two that are not equally large.  Both legs are needed.
small one 24
small two 28
dmioctl create vol --size 64M one/a.img two/b.img
restart_with vol quorum=2
is_healthy vol
[ "$(du -k one/a.img.dmsum | cut -f 1)" -lt 5000 ]
load vol fill
dmioctl -m vol wait --timeout 0
load vol mixed=60
wait_for warns vol
exits 1 'DMIO WARNING.*one/a.img.*free space there' -m vol status --check
dmioctl -m vol metrics | grep '^dmio_leg_free_bytes{leg="0"'
is_whole vol
has_lost_nothing vol

# Without a byte.
brim one two
load vol rewrite
brim one two
restart vol
load vol rewrite check
brim one two
dmioctl -m vol rename 0 left
dmioctl -m vol set resync-rate=100M
is_whole vol
ended=$(status vol .scrub.last.ended)
has_lost_nothing vol
restart vol
[ "$(status vol .scrub.last.ended)" = "$ended" ]
load vol mixed=60
brim one two
signal_server KILL vol
wait_for dmioctl start vol
is_whole vol
has_lost_nothing vol

# A trim is the way out.  The warning is told once, and so is its end.  Events follow the status.
has_told_both ()
{
  [ "$(count_events vol space-low) $(count_events vol space-enough)" = "2 2" ]
}

wait_for warns vol
load vol trim=0
wait_for is_healthy vol
warns vol || wait_for has_told_both
relieve one two

# A crash in a write that only one leg had room for.
uri=$(dmioctl uri vol)
dmioctl -m vol integrity off
client "write 0 8192 1" flush
brim two
client "write 4096 4096 1" "kill $(< "$DMIO_ROOT/run/dmio/vol/pid")"
head -c 8192 /dev/urandom | dd of=one/a.img bs=8192 seek=1 conv=notrunc status=none
wait_for dmioctl start vol
dmioctl -m vol wait --timeout 60
client "read 0 8192 1" "read 8192 8192 0" "trim 0 8192" flush
has_lost_nothing vol
relieve two
dmioctl -m vol integrity on
is_whole vol

# If one leg is enough, the first that is full fails.  The last does not.
restart_with vol quorum=1
load vol fill
[ "$(status vol '.legs | map(.state == "in sync") | join(" ")')" = "false true" ]
brim one two
restart vol
load vol rewrite mixed=60 check

# The leg that is full gets its room from a trim, too.
load vol trim=0
is_whole vol

# Also if that is behind what it lacks.
relieve one two
load vol write=12 zero=8
brim one
load vol write=2
[ "$(status vol .in_sync)" -eq 1 ]
load vol trim=2
is_whole vol
dmioctl stop vol
cmp -n $(( 64 << 20 )) vol.model one/a.img
cmp -n $(( 64 << 20 )) vol.model two/b.img

# Legs that have all of their room: so have their checksums.
relieve one two
rm one/a.* two/b.*
fallocate -l 16M one/c.img
fallocate -l 16M two/d.img
dmioctl create thick one/c.img two/d.img
dmioctl -m thick wait --timeout 60
brim one two
load thick write=16
restart thick
is_healthy thick
printf rot | dd of=one/c.img bs=1M seek=15 conv=notrunc status=none
load thick check
dmioctl stop thick
