#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Old images, clones and copied configurations: a search never outranks what the user has named, and nothing that acts by
# itself destroys a copy (L8).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

new_disks a b
create_on a b
dmioctl stop
cp data old-data
copy_disk a a-clone
copy_disk b b-clone
copy_disk b image
dmioctl start
write_new data
dmioctl stop

# The clones are imported beside the original, and all disks have new names.  Then they are used more than it.
unplug a b
for disk in a b b-clone a-clone; do
  plug $disk
done
seal a b
dmioctl import "${dev[a-clone]}" trial
serves trial old-data
[ "$(status trial '[.legs[].spec | split(",")[0]] | join(" ")')" = "${dev[a-clone]} ${dev[b-clone]}" ]
for _ in 1 2 3; do
  dmioctl start trial
  write_new trial-data trial
  dmioctl stop trial
done
disks_hold trial-data a-clone b-clone
are_untouched a b
seal a-clone b-clone
dmioctl start m
is_whole
serves m data
dmioctl stop m
dmioctl destroy trial

# One of them takes the place of a disk that has died.
name=${dev[b]}
unplug b a-clone b-clone
plug b-clone "$name"
exits 0 "$name.*is a leg of a copy of this mirror.*--overwrite" start m
serves m data
shows '[.in_sync, .health.level != "ok"] | @csv' 1,true
write_new data
are_untouched a-clone b-clone
unplug b-clone

# An old image is left alone, by a server that runs and by a start, until the user gives it up.
seal image
plug image
wait_for has_told leg-stuck "${dev[image]} is an older image.*dmioctl add ${dev[image]}"
dmioctl stop m
dmioctl start m
serves m data
wait_for has_told leg-stuck "${dev[image]} is an older image.*dmioctl add ${dev[image]}"
shows .in_sync 1
are_untouched image
dmioctl add "${dev[image]}"
is_whole
disks_hold data a image
dmioctl stop m

# A copy of the configuration still names the state file of the original.
start_over
mkdir legs/first
dmioctl create m --size 16M legs/first/{1,2}
write_new data
dmioctl stop m
cp -a legs/first legs/second
sed 's/^name=m/name=copy/; s,/first/,/second/,' "$DMIO_ROOT/etc/dmio/m.conf" > "$DMIO_ROOT/etc/dmio/copy.conf"
before=$(cksum legs/first/* "$DMIO_ROOT/var/lib/dmio/m.state")
exits 1 'state=' start copy
[ "$(cksum legs/first/* "$DMIO_ROOT/var/lib/dmio/m.state")" = "$before" ]
dmioctl start m
is_whole
serves m data
dmioctl stop m

# A copy has the id of its original, but not its backups.
dmioctl start m
dmioctl -m m backup legs/backup
rm "$DMIO_ROOT/etc/dmio/copy.conf"
dmioctl import legs/second/1 copy
write_new trial-data copy
exits 1 "backup of 'm'.*--overwrite" -m copy backup legs/backup
cmp -n "$(stat -c %s data)" data legs/backup
dmioctl -m copy backup --overwrite legs/backup
exits 1 "backup of 'copy'.*--overwrite" -m m backup legs/backup

# Nor its copies of the log.
dmioctl -m m log add legs/log
dmioctl stop m
exits 1 'log of a copy of this mirror.*--overwrite' -m copy log add legs/log
dmioctl stop copy
dmioctl start m
is_whole
dmioctl stop m

# A copy of the log alone does not lead to the legs of its original.
start_over
mkdir legs/first
dmioctl create m --size 16M --log legs/first/log legs/{1,2}
dmioctl destroy m
cp -a legs/first legs/second
exits 1 'has no leg.*move the original log away' import legs/second/log
rm -r legs/first
dmioctl import legs/second/log
is_whole
dmioctl stop m
