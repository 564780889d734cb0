#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A scrub gets through the snapshots, and forgets no damage, even if no server runs for more than one of its steps.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

restart_until_scrubbed ()
{
  for _ in {1..100}; do
    dmioctl restart m
    sleep 0.2
    ! dmioctl scrub status --json | jq -e '.now == null and .last != null' || return 0
  done
  die "the scrub does not end"
}

# scrub_in_pieces DIRECTORY...: of the copies.  At that rate, each step that reads is followed by hours of rest.
scrub_in_pieces ()
{
  local directory

  change 'write -P 1 0 4k' 'write -P 1 17M 4k'
  dmioctl snapshot create one
  change 'write -P 2 0 4k'
  dmioctl snapshot create two
  cp "$1"/two.*.img right
  for directory; do
    scribble "$directory"/one.*.img 0
  done
  scribble "$1"/two.*.img $((17 * 1048576))
  dmioctl scrub start --rate 1
  restart_until_scrubbed
  snapshots_are "one damaged $# two whole $#"
  same right "$1"/two.*.img
  dmioctl destroy --data --yes m
}

for machine in x y z; do
  boot $machine
done
on here
dmioctl create m --size 18M "$(at x)" "$(at y)" "$(at z)"
scrub_in_pieces {x,y,z}/m/leg.img.dmpoints
stop_named x y z

dmioctl create m --size 18M a.img b.img
scrub_in_pieces {a,b}.img.dmpoints
