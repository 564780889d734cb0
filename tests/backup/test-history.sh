#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The points of a backup, in a file and on a machine (B6 to B9); hooks that hang; and NAME.backup.

# shellcheck disable=SC2016  # $1 is for --exec
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# points_are NUMBER...: of $target, whose image is $image.  qemu-img alone reads each.
points_are ()
{
  local number file
  dmioctl backup list --json "$target" > points.json
  [ "$(jq '.[].point' points.json | xargs)" = "$*" ]
  rm -rf unlocked
  mkdir unlocked
  cp -r "$image"{,.dmpoints} unlocked
  while read -r number file; do
    bounded qemu-img compare -F raw unlocked/*/"$file" "was.$number"
    bounded qemu-img check unlocked/*/"$file"
  done < <(jq -r '.[] | select(.file) | "\(.point) \(.file)"' points.json)
  dmioctl backup verify "$target"
}

# point NUMBER OPTION...
point ()
{
  change "write -P $((RANDOM % 255 + 1)) $(($1 * 100))k 150k" "write -z -u $((1024 + $1 * 64))k 64k"
  dmioctl backup "${@:2}" "$target"
  cp legs/a "was.$1"
}

keeps_history ()
{
  point 1 --keep 3
  point 2
  dmioctl grow --size $(($(status m .size) + 102400))
  point 3
  points_are 1 2 3
  (($(jq '.[0].room' points.json) < 400000))

  # A point stays readable while an update moves its extents, and would prune it.
  serve_point "$target@1"
  point 4
  bounded qemu-img compare -f raw -F raw "$(< served)" was.1
  end_serving
  dmioctl backup prune "$target"
  points_are 2 3 4
  restores "$target@2" was.2
  exits 1 'no point' create new --from "$target@2001-01-01" new

  # Rot in what all points share is mended for all.
  decay "$image" 0
  exits 2 'damaged, the first at offset 0' backup verify "$target"
  exits 1 'damaged.*--salvage' create new --from "$target@2" new
  exits 2 'had rotted' backup --keep 9 "$target"
  cp was.4 was.5

  # The oldest is of another day now, and gets what it needs of those that go.
  mv "$image.dmpoints/00000002-"* "$image.dmpoints/00000002-20200101T120000Z.qcow2"
  dmioctl backup prune --keep 2y "$target"
  points_are 2 5
  restores "$target@2020-06-01T18:00Z" was.2
}

on here
random_file data $((2 * 1048576 + 4096))
dmioctl create m --from data legs/a legs/b
boot vault
target=$(at vault) image=vault/m.dmbackup/leg.img
keeps_history
dmioctl backup --exec "! ${no_aslr[*]} ${DMIOCTL@Q} backup prune ${target@Q}" "$target"
stop_named vault
target=image image=image
keeps_history

# A refusal costs no point.
scribble image 0
exits 1 'changed by somebody else' backup image
dmioctl backup --overwrite --keep 9 image
restores image@5 was.5
dmioctl backup prune --keep 2y image

for rule in '' 0 3x 1d,2d 1001; do
  exits 1 'say such as' backup --keep "$rule" image
done
exits 1 'older points.*--from' import image new
[ "$(od -An -td8 -j8 -N8 image.dmbackup)" -eq 2 ]
mv image aside
exits 1 'spoil its older points' backup --overwrite image
mv aside image
scribble image.dmbackup 30
exits 1 'label is damaged.*--overwrite' backup image
point 4 --overwrite
points_are 2 4
exits 0 'keep: 1000' backup list image
for suffix in '' .dmbackup .dmpoints; do
  cp -a "image$suffix" "renamed$suffix"
done
exits 2 'would misread' backup verify renamed
dmioctl backup prune renamed
scribble renamed.dmpoints/*.qcow2 $((4 * 65536 + 5))
exits 2 'would misread' backup verify renamed
dmioctl backup prune renamed
dmioctl backup verify renamed
dmioctl backup prune --keep none image
[ ! -e image.dmpoints ]
[ "$(od -An -td8 -j8 -N8 image.dmbackup)" -eq 1 ]
rm image image.dmbackup
exits 0 'not there any more' backup image

exits 1 'freeze has not ended' backup --exec-timeout 1 --exec 'touch $1; [ $1 = thaw ] || exec sleep 99' image
[ -e thaw ]

failures ()
{
  dmioctl events --since 0 --timeout 0 | grep -c 'backup-failed.*scheduled'
}
settings=$DMIO_ROOT/etc/dmio/m.backup
exits 1 m.backup backup scheduled m
printf '\xef\xbb\xbfTARGET=%s  # USB\r\nkeep = 2\r\nOPTIONS=%s\r\n' "$tmp/image" "'--exec \"touch ran\"'" > "$settings"
dmioctl backup scheduled m
[ -e ran ]
exits 0 'keep: 2' backup list image
dmioctl backup scheduled --result success m
dmioctl backup scheduled --result signal m
[ "$(failures)" -eq 2 ]
echo keep=7d >> "$settings"
exits 1 'keep= already' backup scheduled m

# A stale leg does not take the backup back in time.
dmioctl stop
cp -a legs stale
dmioctl start
point 3
dmioctl destroy m
rm -r legs
mv stale legs
dmioctl import legs/b
exits 1 'does not continue.*--overwrite' backup image
dmioctl backup --overwrite image
restores image@3 was.3
dmioctl stop
