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

# With rot in its first extent, the backup looks like a leg that was copied over a larger backup.
# The user has to say which it is.
dmioctl start m
dmioctl -m m backup --overwrite "${dev[vault]}"
dmioctl stop m
printf ROT | dd "of=${dev[vault]}" bs=1 seek=60000 conv=notrunc,fsync status=none
exits 1 ',sector=0' backup verify "${dev[vault]}"
exits 1 ',sector=0' import "${dev[vault]}" imported
exits 1 ',sector=0' create restored --salvage --from "${dev[vault]}" legs/restored
dmioctl create restored --salvage --from "${dev[vault]},sector=0" legs/restored
[ "$(status restored .size)" -eq "$(stat -c %s inner.disk)" ]
dmioctl destroy --data --yes restored

new_disks dying
dmioctl create dying --size 4M "${dev[dying]}"
write_new data dying
dmioctl destroy dying
dd "if=${dev[dying]}" "of=${dev[vault]}" bs=1M conv=fsync status=none
unplug dying
! dmioctl create rescued --from "${dev[vault]}" legs/rescued 2> said || die "it has guessed"
leg=${dev[vault]}$(grep -o ',sector=[1-9][0-9]*' said)
dmioctl create rescued --from "$leg" legs/rescued
serves rescued data
dmioctl stop rescued
exits 1 "'dmioctl import'" import "${dev[vault]}" copied
dmioctl import "$leg" copied
dmioctl start copied
serves copied data
dmioctl destroy copied

# A backup of plain data is restored as a backup, too, if the new room of its disk is not blank.
new_disks used
dmioctl start rescued
dmioctl -m rescued backup "${dev[used]}"
dmioctl stop rescued
head -c 8M /dev/urandom >> used.disk
enlarge +0 used
dmioctl create restored --from "${dev[used]}" legs/restored
[ "$(status restored .size)" -eq 4194304 ]
serves restored data
dmioctl stop restored
