#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# S8: a start forgets the snapshots and settings unasked only if no absent copy may have them.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
set -x

dmioctl create m --size 4M a.img b.img
dmioctl snapshot create precious
dmioctl stop m

spoil_record a.img.dmlog
mv b.img.dmlog away
exits 1 'snapshots, settings.*bring back' start m
exits 1 'would not start.*bring back' start --dry-run m
mv away b.img.dmlog
dmioctl start m
snapshots_are 'precious whole 2'
dmioctl stop m

spoil_record a.img.dmlog
spoil_record b.img.dmlog
exits 0 'give the settings again' start m
dmioctl restart m
dmioctl wait
snapshots_are ''
same a.img {a,b}.img.dmpoints/precious.*.img

# The advice works after a replace.
dmioctl snapshot create precious
dmioctl replace --create 1 c.img
dmioctl wait
dmioctl stop m
spoil_record a.img.dmlog
rm -r c.img*
exits 1 'degraded=yes.*former leg' start m
sed -i 's/degraded=auto/degraded=yes/; /^region=.*b\.img/d' "$DMIO_ROOT/etc/dmio/m.conf"
exits 0 'give the settings again' start m
dmioctl destroy --yes m

# And after an import.
dmioctl create m --size 4M d.img e.img
dmioctl snapshot create precious
dmioctl destroy --yes m
spoil_record d.img.dmlog
rm -r e.img*
exits 1 'm.conf stays' import d.img m
sed -i s/degraded=auto/degraded=yes/ "$DMIO_ROOT/etc/dmio/m.conf"
exits 0 'give the settings again' start m
same d.img d.img.dmpoints/precious.*.img
dmioctl stop m
