#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A server whose machines obey another host, as during a takeover or a migration, does not call its
# snapshots degraded.  The other host here commits nothing, so the server goes on afterwards.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# describe MACHINE EXPORT
describe ()
{
  bounded nbdinfo --no-content "nbds+unix://dmio@/m/$2?socket=$tmp/$1.sock&tls-psk-file=$tmp/key.psk" | grep description
}

has_event ()
{
  dmioctl events m --since 0 --timeout 0 > listed
  grep "$1" listed
}

for machine in x y z; do
  boot $machine
done
on here
dmioctl create m --size 4M "$(at x)" "$(at y)" "$(at z)"
dmioctl snapshot create one

for machine in x y z; do
  for export in log leg; do
    label=$(describe $machine $export@replica | grep -Eo "replica=[0-9a-f]+,$export=[-0-9a-f]+")
    describe $machine "$export@$label@9.0000000000000009-other.1" | grep other
  done
done
change 'write -P 1 0 4k' &
wait_for has_event member-fenced
dmioctl snapshot list
wait $!
dmioctl wait
snapshots_are 'one whole 3'
! has_event snapshot-degraded || die "a takeover makes a snapshot look lost"

dmioctl stop m
stop_named x y z
