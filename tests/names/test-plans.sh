#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# start --dry-run and import --dry-run; label repair and label clear; and a mirror is not its own leg.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
is_root || skip "loop devices need root"
requires mkfs.ext4 e2fsprogs
requires blkid util-linux
requires_python_nbd
set -x

everything ()
{
  find legs "$DMIO_ROOT/etc" "$DMIO_ROOT/var" -type f -exec cksum {} + | sort
}

# plans ACTIONS ARGUMENT...: with nothing changed.
plans ()
{
  local before
  before=$(everything)
  [ "$(dmioctl "${@:2}" --dry-run --json | jq -r '[.legs[].action] | join(" ")')" = "$1" ]
  exits 0 'would start' "${@:2}" --dry-run
  [ "$(everything)" = "$before" ]
}

random_file image 1M
dmioctl create m --from image legs/a legs/b legs/c
exits 1 'running already' start m --dry-run
dmioctl stop m
plans 'use use use' start m
mv legs/c c
dmioctl start m
uri=$(dmioctl uri m) client "write 0 4096 1" flush
dmioctl stop m
plans 'use use leave' start m
mv c legs/c
plans 'use use resync' start m
mkdir away
mv legs/[ab]* away
exits 1 'would not start' start m --dry-run
[ "$(dmioctl start m --dry-run --json | jq -r '.refusal | type')" = string ]
mv away/* legs
dmioctl destroy m
plans 'use use resync' import legs/a
[ ! -e "$DMIO_ROOT/etc/dmio/m.conf" ]

# A leg that has been moved aside leads to a mirror that is known.
dmioctl create known --from image legs/k1 legs/k2
dmioctl -m known fail 1
dmioctl stop known
mv legs/k2* away
exits 1 "belongs to mirror 'known'" import away/k2 second

# The log of a copied directory leads to the legs there.
mkdir original
dmioctl create logged --from image --log original/log original/a original/b
dmioctl stop logged
cp -a original copy
before=$(cksum original/*)
dmioctl import copy/log trial
uri=$(dmioctl uri trial) client "write 0 4096 2" flush
dmioctl destroy trial
[ "$(cksum original/*)" = "$before" ]
holds copy/a 0 4096 2

# By its URI, by other mirrors, and in any order.
dmioctl import legs/a
dmioctl create one --size 8M legs/one
dmioctl create two --size 8M legs/two
for command in add 'spare add' 'log add' 'replace 0'; do
  read -r -a words <<< "$command"
  exits 1 'is this mirror itself' -m one "${words[@]}" --overwrite "$(dmioctl uri one)"
done
exits 1 'is this mirror itself' -m one move 0 "$(dmioctl uri one)"
dmioctl -m one add --overwrite "$(dmioctl uri two)"
dmioctl create three --size 8M legs/three
dmioctl -m two add --overwrite "$(dmioctl uri three)"
dmioctl -m one wait --timeout 60
dmioctl -m two wait --timeout 60
exits 1 'is this mirror itself, or lies on it' -m three add --overwrite "$(dmioctl uri one)"

# Labels.
a='' b=''
make_regions 90M a.disk b.disk
new_disk a a.disk
new_disk b b.disk
exits 1 'has no label' label repair "$a"
exits 1 'no whole disk' label clear legs/a --yes
dmioctl create disks --from image "$a" "$b"
exits 1 'scrub start' label clear "$a" --yes
dmioctl stop disks
whole=$(cksum < "$a")
exits 0 'is whole' label repair "$a"
for block in 0 256; do
  dd if=/dev/zero "of=$a" bs=4096 seek=$block count=1 oflag=direct status=none
  exits 0 'is repaired' label repair "$a"
  [ "$(cksum < "$a")" = "$whole" ]
done
exits 1 'belongs to mirror disks.*--yes' label clear "$a"
[ "$(cksum < "$a")" = "$whole" ]
dmioctl label clear "$a" --yes
! blkid -p "$a" || die "something is left"
exits 1 'has no label' examine "$a"
dmioctl start disks
serves disks image
