#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A volume holds a disk of another mirror, as that of a guest may.  Its backup on a disk is a backup
# all the same.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

new_disks inner vault
dmioctl create inner --size 4M "${dev[inner]}"
dmioctl destroy inner
enlarge +16M vault
dmioctl create m --size "$(stat -c %s inner.disk)" legs/a legs/b
bounded nbdcopy --flush inner.disk "$(dmioctl uri m)"

dmioctl -m m backup "${dev[vault]}"
dmioctl -m m backup "${dev[vault]}"
dmioctl backup verify "${dev[vault]}"
for point in '' @latest enlarged; do
  [ "$point" != enlarged ] || enlarge +16M vault
  dmioctl create restored --from "${dev[vault]}${point#enlarged}" legs/restored
  serves restored inner.disk
  dmioctl destroy --data --yes restored
done
exits 1 'has been enlarged' import "${dev[vault]}" imported
dmioctl -m m backup "${dev[vault]}"
dmioctl stop m
dmioctl import "${dev[vault]}" imported
dmioctl restart imported
serves imported inner.disk
dmioctl destroy imported

# A leg that is copied over a larger backup is a leg, although the header of that is left.
dmioctl start m
dmioctl -m m backup --overwrite "${dev[vault]}"
dmioctl stop m
new_disks dying
dmioctl create dying --size 4M "${dev[dying]}"
write_new data dying
dmioctl destroy dying
dd "if=${dev[dying]}" "of=${dev[vault]}" bs=1M conv=fsync status=none
unplug dying
dmioctl create rescued --from "${dev[vault]}" legs/rescued
serves rescued data
dmioctl stop rescued
