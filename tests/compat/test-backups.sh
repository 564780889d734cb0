#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# This release and the last take turns at one backup, as dmioctl, as server and as leg server.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=backup/backup.sh
. "$srcdir/backup/backup.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
# shellcheck source=compat/releases.sh
. "$srcdir/compat/releases.sh"
set -x

earlier=d8e7ba04
build_release $earlier
on here
use_release $earlier
boot vault
dmioctl create m --size 1M legs/a legs/b
named=$(at vault | sed 's,?,second.dmbackup/leg?,')
n=0
for server in $earlier today $earlier; do
  use_release "$server"
  dmioctl restart m
  for tool in today $earlier; do
    use_release "$tool"
    change "write -P $((++n)) ${n}00k 4k"
    cp legs/a "was.$n"
    for target in image "$named"; do
      [ "$tool" != today ] || dmioctl backup --dry-run "$target"
      dmioctl backup --keep 3 "$target"
      dmioctl backup verify "$target"
    done
  done
  [ "$(status m '.backups | length')" -eq 2 ]
done

use_release today
[ "$(points_of image)" = '4 5 6' ]
restores "$named@4" was.4
dmioctl snapshot create --keep 1
exits 0 'removed snapshot' snapshot create --keep 1
exits 0 'export stays.*too old' backup delete --yes "$named"
cmp -n 1M vault/second.dmbackup/leg.img /dev/zero
stop_named vault
boot vault
dmioctl backup delete --yes "$named"
[ ! -e vault/second.dmbackup ]

# The last release refuses a point that a prune has given up, and reads through it.
for offset in 8192 196608; do
  fallocate -p -o $offset -l 4096 image.dmpoints/00000005-*
done
[ "$(points_of image)" = '4 6' ]
use_release $earlier
exits 1 'label of point 5' create new --from image@5 new
restores image@4 was.4

# It goes on after a failed update, and reads a point that is marked as damaged.
use_release today
exits 1 'failed to freeze' backup --keep 9 --exec false marked
use_release $earlier
dmioctl backup marked
use_release today
change 'write -P 9 100k 4k'
decay marked 102400
exits 2 'had rotted' backup --full marked
(($(od -An -td8 -j4416 -N8 marked.dmpoints/00000001-*) & 32))
use_release $earlier
exits 2 ' 1 .* bytes are damaged' backup verify marked

# An image of which only that release has known is moved away.
dmioctl backup rotated
mv rotated monday
mkdir usb
dmioctl backup usb/image
rm usb/*
touch usb/NOT_MOUNTED
use_release today
exits 1 'has vanished; mount' backup usb/image
exits 0 'not there any more' backup rotated

# Its server takes no rule, and only forgets a deleted file.  It keeps what this one stores of that.
exits 0 'has not heard of the rule' backup prune --keep 5 rotated
dmioctl backup delete --yes rotated
dmioctl restart m
dmioctl backup --keep 7 rotated
dmioctl backup delete --yes rotated
use_release $earlier
dmioctl restart m
dmioctl backup another
[[ $(status m '.backups[].target') != *rotated* ]]
use_release today
dmioctl restart m
exits 0 'gets the rule --keep 7' backup rotated
dmioctl stop
stop_named vault
