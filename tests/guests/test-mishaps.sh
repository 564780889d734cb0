#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# G1 to G4: what operators and faults do to a host in the middle of a migration costs no guest its disk.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=guests/guests.sh
. "$srcdir/guests/guests.sh"
requires faketime faketime
[ -z "$DMIO_PRELOAD" ] || skip "libfaketime does not go with a sanitizer"
set -x

# lend_to HOST: its incoming device has fetched the server, and has written nothing.
lend_to ()
{
  host "$1"
  dmioctl attach --incoming vol
  reads "$1" 9 1
}

# stops_quietly HOST
stops_quietly ()
{
  host "$1"
  dmioctl stop vol 2> said
  ! grep 'not recorded' said || die "the end of the device is not recorded"
}

# Of the supervisor's children, the guard is a shell and the relay has a lock.
fetcher ()
{
  local supervisor child
  supervisor=$(awk '$1 == "PPid:" { print $2 }' "/proc/$(relay vol)/status")
  for child in $(< "/proc/$supervisor/task/$supervisor/children"); do
    [[ $child = "$(relay vol)" || $(< "/proc/$child/comm") = sh ]] || echo "$child"
  done
}

begin three two one
new_volume vol 4M dead-after=8s
dmioctl attach --guest vol
writes one 9 1
dmioctl snapshot create first

# The target has given up, and still has the server.
lend_to two
! bounded nbdcopy seen "$(dmioctl uri vol)" || die "an NBD client writes beside an incoming device"
dmioctl detach vol
exits 1 'belongs to a guest on host one' attach vol
exits 1 'belongs to a guest on host one' snapshot rollback --yes first
! bounded nbdcopy seen "$(dmioctl uri vol)" || die "an NBD client writes the volume of a guest"
host three
exits 1 "served on host two" attach --guest vol

# The volume grows meanwhile.
dmioctl grow vol --size 8M
wait_for eval "[ \$(blockdev --getsize64 $(disk one)) = 8388608 ]"
host two
dmioctl stop vol

# The target hangs with the server.  The idle source is quicker than a second start.
lend_to two
mapfile -t hung < <(processes_of two)
kill -STOP "${hung[@]}"
host three
exits 1 'in use by a guest on host one' attach --guest vol
kill -CONT "${hung[@]}"
writes one 9 1
stops_quietly two

# A fetcher that is killed is replaced.
host one
kill -KILL "$(fetcher)"
lend_to two
writes one 9 1
stops_quietly two

# The source is stopped before its server knows that it has been displaced.
lend_to two
stops_quietly one
host two
guest_is 'two null'

# A new server knows the target at once, and so do all hosts.
lend_to one
listed vol .incoming one
writes two 9 1
stops_quietly two
exits 1 'in use by a guest on host one' attach --guest vol
host one
wait_for guest_is 'one null'

# The source hangs after the guest has left it.  The idle target is quicker than a start elsewhere,
# although its last announcement is never answered.
host two
dmioctl attach --incoming vol
mapfile -t hung < <(processes_of one)
kill -STOP "${hung[@]}"
host three
exits 1 'served on host two' attach --guest vol
kill -CONT "${hung[@]}"
writes one 9 1
stops_quietly two

# Likewise, but the source dies.
host two
dmioctl attach --incoming vol
# shellcheck disable=SC2046
kill -KILL $(processes_of one)
host three
exits 1 'served on host two' attach --guest vol
writes two 9 1
stops_quietly one

# The source dies again, but a standby is quicker than the target.
host one
dmioctl attach --incoming vol
mapfile -t hung < <(fetcher)
kill -STOP "${hung[@]}"
# shellcheck disable=SC2046
kill -KILL $(processes_of two)
host three
wait_for dmioctl start --takeover-if-dead vol
kill -CONT "${hung[@]}"
exits 1 'moving to host one' attach --guest vol
writes one 9 1
stops_quietly two
dmioctl attach --incoming vol
writes two 9 1
stops_quietly one

# A displaced server does not vouch for its device.
host one
dmioctl attach --incoming vol
writes one 9 1
host two
exits 1 'in use by a guest on host one' attach --guest vol

# A device has been left on a host whose clock is ahead.  The real target gets the run, however soon the
# source is stopped.
host three
runner+=(env "LD_PRELOAD=$(faketime -m now printenv LD_PRELOAD)" FAKETIME=+10m FAKETIME_DONT_FAKE_MONOTONIC=1
         FAKETIME_FORCE_MONOTONIC_FIX=0)
dmioctl attach --incoming vol
host two
dmioctl attach --incoming vol
stops_quietly one
exits 1 'in use by a guest on host two' attach --guest vol
writes two 9 2
! writes three 9 3 || die "the device that was left writes"
host three
exits 2 'gets only errors' status --check
stops_quietly three
stops_quietly two

# The guest has arrived and only reads, and the next migration begins before the source is stopped.
host one
dmioctl attach --guest vol
writes one 9 1
lend_to two
exec 7< "$(disk two)"
host three
dmioctl attach --incoming vol 7<&-
host two
wait_for guest_is 'one two'
stops_quietly one 7<&-
writes two 9 2
exec 7<&-
stops_quietly three
stops_quietly two

# A host is taken for dead, so a drain starts a server for maintenance.  The host returns, and its idle
# guest cannot be started a second time.
host one
dmioctl attach --guest vol
writes one 9 2
dmioctl -m vol set resync-rate=1K
mapfile -t hung < <(processes_of one)
kill -STOP "${hung[@]}"
signal_server KILL vol
boot x
host three
dmioctl machine drain "$(at w)" --to "$(at x)" &
drain=$!
wait_for test -e x/vol/leg.img
kill -CONT "${hung[@]}" 2> /dev/null || true
wait_for has_server one
host two
exits 1 'in use by a guest on host one' attach --guest vol
host one
writes one 9 2
dmioctl -m vol set resync-rate=0
dmioctl -m vol rate 0
wait $drain || dmioctl machine drain "$(at w)" --to "$(at x)"
stops_quietly one

# Another host has replaced all machines, and the idle source still takes its server back.
host one
dmioctl attach --guest vol
host two
for pair in 'n e' 's f' 'x h'; do
  boot "${pair#* }"
  dmioctl machine drain "$(at "${pair% *}")" --to "$(at "${pair#* }")"
done
stop_named n s w x
wait_for grep h.sock one/var/lib/dmio/vol.voters
dmioctl attach --incoming vol
reads two 9 2
wait_for has_no_server one
stops_quietly two
wait_for has_server one
stops_quietly one
for name in one two; do
  host $name
  dmioctl machine add "$(at e)" "$(at f)" "$(at h)"
done

# Two machines have traded addresses with others.
boot n
boot s
host one
dmioctl machine add "$(at n)" "$(at s)"
stop_named n s e f
rm -rf n/vol s/vol
swap n e
swap s f
for name in n s e f; do
  boot $name
done
dmioctl attach --guest vol
reads one 9 2
stops_quietly one
stop_named n s e f
swap n e
swap s f
boot e
boot f
dmioctl start vol
dmioctl stop vol
host two

# A host still knows the last volume of this name.
dmioctl destroy --data --yes vol
dmioctl create vol --size 4M "$(at e)" "$(at f)" "$(at h)"
dmioctl stop vol
host one
exits 1 'dmioctl destroy vol' attach --guest vol
dmioctl destroy vol
dmioctl attach --guest vol
reads one 9 0
stops_quietly one
stop_named e f h
