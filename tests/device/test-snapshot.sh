#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The read-only device of a snapshot, and snapshots in the status.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=names/device.sh
. "$srcdir/names/device.sh"
set -x

shows_both ()
{
  dmioctl status m | grep -E '^points: 2 snapshots, .* to .* old, in at least [1-9].* per copy$'
}

read_one ()
{
  bounded dd "if=$one" of=/dev/null bs=4096 count=1 iflag=direct
}

renew_one ()
{
  dmioctl restart m
  dmioctl snapshot delete --force m@one
  dmioctl snapshot create m@one
}

mkdir old
at_exit "umount -l $(printf %q "$tmp/old")"
dmioctl create m --size 16M legs/a legs/b
dev=$(dmioctl attach m)
mkfs.ext4 -q -F "$dev"
mount "$dev" mnt
echo precious > mnt/file
dmioctl snapshot create --exec "fsfreeze \$([ \$1 = freeze ] && echo -f || echo -u) $tmp/mnt" m@one
rm mnt/file
dmioctl snapshot create m@two
wait_for shows_both
exits 1 'no complete snapshot m@none' attach m@none
exits 1 'choose another' attach m@../m

one=$(dmioctl attach m@one)
[ "$one" = "$dev@one" ]
[ "$(dmioctl attach @one)" = "$one" ]
! put "$one" 0 1 || die "it can be written"
mount -o ro,norecovery "$one" old
umount mnt
exits 1 'm@one is in use' stop m
exits 1 'm@one is in use' detach m@one
[ -b "$dev" ]

# It outlives the volume's device, a rollback, a growth and a restart.
dmioctl detach m
dmioctl snapshot rollback --yes m@two
dmioctl grow --size 32M
dmioctl restart m
exits 1 'is being read.*detach' snapshot delete m@one
[ "$(bounded cat old/file)" = precious ]
[ "$(blockdev --getsize64 "$(dmioctl attach m@one)")" -eq $((16 << 20)) ]
umount old

# Its namesake is another snapshot.
renew_one
bounded cmp "$(dmioctl attach m@one)" legs/a.dmpoints/one.*.img

# Reads fail for as long as no copy can be read.
mkdir away
mv legs/*.dmpoints away
dmioctl restart m
! read_one 2> said || die "it is read"
grep 'Input/output error' said
rm -rf legs/*.dmpoints
mv away/* legs
dmioctl snapshot list
read_one

renew_one
! read_one || die "it is read"
wait_for grep 'its snapshot is gone' "$DMIO_ROOT/var/lib/dmio/m.messages"
dmioctl detach m@one

two=$(dmioctl attach m@two)
bounded cmp "$two" legs/a.dmpoints/two.*.img
dmioctl stop m
[[ ! -L $one && ! -L $two ]]
