#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Root's mirror and another user, who can see its status, can be given its socket, and can change nothing.

# shellcheck source=lib/own-mounts.sh
. "$(dirname "$0")/../lib/own-mounts.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
is_root || skip "only root can be another user"
requires nbdinfo libnbd-bin
set -x

chmod 755 "$tmp"
cp "$DMIOCTL" dmioctl
as_nobody=(setpriv --reuid=nobody --regid=nogroup --clear-groups)

connects ()
{
  bounded "${as_nobody[@]}" nbdinfo --size "$(dmioctl uri m)"
}

refused "there is no user 'no-such-user'" create m --owner no-such-user --size 4M legs/a legs/b
(umask 077; dmioctl create m --owner nobody --size 4M legs/a legs/b)
connects
dmioctl stop m
dmioctl start m
connects
dmioctl set owner=
! connects || die "the socket is not taken back"
exits 1 "there is no group" set owner=:no-such-group
dmioctl set owner=:nogroup
connects
dmioctl set owner=
chown nobody "$DMIO_ROOT/run/dmio/m.sock"
dmioctl stop m
dmioctl start m
connects

dmioctl wait
DMIOCTL=$tmp/dmioctl runner=("${as_nobody[@]}")
dmioctl status | grep '2 of 2 legs in sync'
dmioctl status m --check
dmioctl list | grep '^m  *running  *ok'
exits 1 'use sudo' fail 1
exits 1 'use sudo' scrub m
exits 1 '' stop m
runner=()

# Without DMIO_ROOT, that user has directories of its own.
if [ -n "${DMIO_OWN_MOUNTS:-}" ] && mount -t overlay -o "lowerdir=$DMIO_ROOT/etc:/etc" none /etc; then
  mount --bind "$DMIO_ROOT/run" /run
  runner=(env -u DMIO_ROOT HOME=/nonexistent "${as_nobody[@]}")
  dmioctl list | grep '^m  *running  *ok'
  dmioctl status m | grep '2 of 2 legs in sync'
  exits 1 'for that of root, use sudo' stop m
  runner=()
  umount /run /etc
fi
dmioctl status --check
dmioctl stop m
