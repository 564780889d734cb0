#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Only the log of a machine hangs.  A batch for its leg waits for that, but the leg serves again
# while the log still hangs, also when the quorum needs it (E11).

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
[ -n "${DMIO_OWN_MOUNTS:-}" ] || skip "it needs root and a mount namespace"
requires mkfs.ext4 e2fsprogs
set -x

has_legs ()
{
  [ "$(status m '.legs | map(.state == "in sync") | join(" ")')" = "$*" ]
}

for machine in n s w; do
  boot $machine
done
on one
dmioctl create m --size 4M "$(at n)" "$(at s)" "$(at w)"
dmioctl stop m

stop_named n
mkdir apart
make_regions 300M apart.fs
bounded mkfs.ext4 -q apart.fs
mount -o loop apart.fs apart
cp -a n/m/log.img apart
mount --bind apart/log.img n/m/log.img
at_exit "umount -l $tmp/n/m/log.img $tmp/apart"
thaw_at_exit "$tmp/apart"
boot n
dmioctl start m

block=0
for legs in "true true true" "true false true"; do
  dmioctl wait m
  [ "$legs" = "true true true" ] || dmioctl -m m fail 1
  ask m "write 0 4096 1" flush
  fsfreeze -f apart
  ask m "write $(( ++block * 4096 )) 4096 2" flush
  wait_for has_legs "$legs"
  ask m "write 0 4096 3" flush
  holds n/m/leg.img 0 4096 3
  holds n/m/leg.img $(( block * 4096 )) 4096 2

  # A survey waits for the log, and must not keep the leg's next client waiting, too.
  wait_for eval "dmioctl list '$(at n)' | grep hangs"
  status=0
  bounded nbdinfo --size "nbds+unix://dmio@/m/leg?socket=$tmp/n.sock&tls-psk-file=$tmp/key.psk" || status=$?
  [ $status -le 1 ] || die "a new client of the leg gets no answer"
  fsfreeze -u apart
done
dmioctl -m m add 1
dmioctl wait m
dmioctl stop m
stop_named n s w
same {n,s,w}/m/leg.img
