#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# G1 to G5: the device of a guest moves between hosts, as qemu uses it during migrations that succeed
# and that fail.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=guests/guests.sh
. "$srcdir/guests/guests.sh"
set -x

begin three two one
new_volume vol 4M dead-after=1h

host two
exits 1 'leave out --incoming' attach --incoming vol
host one
dmioctl attach --guest vol
writes one 0 1
writes one 9 2
guest_is 'one null'

# G2: a second start is refused, and harms nothing.
term=$(status vol .term)
host two
exits 1 'in use by a guest on host one' attach --guest vol
listed vol '.guest, .incoming' 'one '

# G3: neither the attach, nor a look, nor a flush moves the server.  A look is never cached.
dmioctl attach --guest --incoming vol
reads two 0 1
writes one 0 3
reads two 0 3
bounded sync "$(disk two)"
listed vol '.guest, .incoming' 'one two'
dmioctl list | grep 'moving from one to two'
dmioctl status --check
host one
[ "$(status vol .term)" = "$term" ]
guest_is 'one two'

# G1: reads and writes fetch it to and fro.  The source repeats what it has not flushed, and its
# own flush of that may fetch the server at any time.
put "$(disk one)" 9 4
reads two 9 4
writes one 9 5
reads two 9 5
wait_for has_no_server one

# The migration is given up.  The volume is not free then, and the idle source takes it back (G4).
host two
dmioctl stop vol
host three
exits 1 'in use by a guest on host one' attach --guest vol
host one
wait_for guest_is 'one null'
writes one 9 6

# G2: the first write decides, also against a device that a failed migration has left.
host three
dmioctl attach --incoming vol
host two
dmioctl attach --incoming vol
writes two 9 7
guest_is 'two null'
bounded sync "$(disk one)"
term=$(status vol .term)
exec 7<> "$(disk one)" 8<> "$(disk three)"
for descriptor in 7 8; do
  ! put /dev/fd/$descriptor 9 8 || die "an older device writes"
done
exec 7<&- 8<&-
[ "$(status vol .term)" = "$term" ]
reads two 9 7
for name in one three; do
  host $name
  dmioctl stop vol
done

# G4: an idle disk follows, and at no moment can the guest be started a second time.
host one
dmioctl attach --incoming vol
reads one 0 3
host two
dmioctl stop vol
exits 1 'in use by a guest on host one' attach --guest vol
host one
wait_for guest_is 'one null'

# It also follows if the target has the server already.
host two
dmioctl attach --incoming vol
reads two 9 7
host one
wait_for has_no_server one
dmioctl stop vol
host two
guest_is 'two null'

# A migration meets the location of the last run, and must not go on with that.
dmioctl detach vol
guest_is 'null null'
run=$(status vol .run_id)
dmioctl attach --incoming vol
writes two 9 9
[ "$(status vol .run_id)" != "$run" ]

# The first write of a source can come during its next migration.
host one
dmioctl attach --incoming vol
host three
dmioctl attach --incoming vol
writes one 9 10
reads three 9 10
writes three 9 11
for name in one two; do
  host $name
  dmioctl stop vol
done

# The device gets a server after a crash, and grows with its volume, wherever that was asked for.
host three
signal_server KILL vol
reads three 9 11
host one
dmioctl grow vol --size 8M
has_size ()
{
  [ "$(blockdev --getsize64 "$(disk three)")" = 8388608 ]
}
wait_for has_size
writes three 2047 12

# After the guest has stopped, it can start anywhere at once.
host three
dmioctl stop vol
listed vol .guest ''
dmioctl start vol
dmioctl stop vol
host one
dmioctl attach --guest vol
reads one 2047 12
dmioctl status --check

# After its host has died, it can start when the voters count that as dead.
dmioctl set dead-after=5s
# shellcheck disable=SC2046
kill -KILL $(processes_of one)
host two
dmioctl attach --guest vol
reads two 9 11

# The same after a power cut of all machines, which have then never heard that host.
# shellcheck disable=SC2046
kill -KILL $(processes_of two)
for name in n s w; do
  stop_named $name
  boot $name
done
host three
dmioctl attach --guest vol
reads three 9 11
dmioctl stop vol
stop_named n s w
