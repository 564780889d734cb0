#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Scheduled snapshots and backups follow a guest.  One that a move interrupts is repeated, and nobody
# gets a mail for it.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=guests/guests.sh
. "$srcdir/guests/guests.sh"
set -x

snapshots_are ()
{
  [ "$(status vol '[.snapshots.list[].state] | join(" ")')" = "$1" ]
}

# mails_for FILE: what the monitor's program sends for the events in it.
mails_for ()
{
  local event
  for event in $(jq -r 'select(.warning).event' "$1"); do
    DMIO_MIRROR=vol DMIO_EVENT=$event DMIO_WARNING=1 DMIO_MESSAGE=text DMIO_TIME=now PATH=$tmp/bin:$PATH \
      bounded "$srcdir/../examples/systemd/dmio-notify"
  done
  cat mail
}

mkdir bin
printf '#!/bin/sh\ncat >> %s/mail\n' "$tmp" > bin/sendmail
chmod +x bin/sendmail
touch mail

begin two one
new_volume vol 132M
for name in one two; do
  echo keep=5 > "$tmp/$name/etc/dmio/vol.snapshot"
  echo "target=$tmp/backup.img" > "$tmp/$name/etc/dmio/vol.backup"
done
dmioctl attach --guest vol
writes one 9 1
dmioctl snapshot scheduled vol
dmioctl backup scheduled vol

# Only the host with the server acts.
host two
dmioctl attach --incoming vol
dmioctl snapshot scheduled vol
dmioctl backup scheduled vol
has_no_server two
exits 1 'guest: moving from one to two' status
exits 1 'its guest is moving from one to two' status vol
host one
snapshots_are whole

# The guest moves as soon as the next snapshot has its instant.  The server stands still meanwhile, so it
# has not copied much of the new data.
random_file data 128M
bounded dd if=data "of=$(disk one)" bs=1M seek=1 oflag=direct conv=fsync,notrunc
"$DMIOCTL" events vol --since 0 --timeout 180 > source.events &
listener=$!
server=$(< one/run/dmio/vol/pid)
exits 1 . snapshot create --keep 5 --exec "[ \$1 = thaw ] || exit 0
  kill -STOP $server
  dd if=/dev/zero of=$(disk two) bs=4096 seek=9 count=1 oflag=direct conv=fsync,notrunc
  kill -CONT $server"
dmioctl snapshot scheduled --result=exit-code vol
wait_for grep server-gone source.events
kill $listener
dmioctl stop vol
[ -z "$(mails_for source.events)" ]
dmioctl snapshot scheduled --result=exit-code vol   # the server may also end before it hears of that

host two
wait_for snapshots_are 'whole whole'
dmioctl events vol --since 0 --timeout 0 > target.events
[ -z "$(mails_for target.events)" ]

# The backup goes on where the other host has left it.
dmioctl wait vol
dmioctl backup scheduled vol
holds backup.img $(( 9 * 4096 )) 4096 0

# The end of a guest is no move, so a failure then is mailed.
dmioctl stop vol
echo '{"warning": true, "event": "backup-failed"}' > other.events
mails_for other.events | grep backup-failed

# The host that the guest has left can back the stopped volume up.
host one
dmioctl backup scheduled vol
stop_named n s w
