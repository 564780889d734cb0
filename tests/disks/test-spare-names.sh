#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# A spare is known by its disk label and its hardware, whatever name it or another disk has now.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=disks/disks.sh
. "$srcdir/disks/disks.sh"
set -x

# is_next NAME: that spare replaces the disk b.
is_next ()
{
  dmioctl set spare-after=1
  dmioctl restart m
  pull b
  wait_for has_told spare-used "${dev[$1]}"
  is_whole
  disks_hold data "$1"
}

swapped_names ()
{
  local first=${dev[c]} second=${dev[d]}

  dmioctl spare add "$second"
  unplug c d
  plug c "$second"
  plug d "$first"
  dmioctl spare remove "${dev[c]}"
  seal c
  is_next d
  are_untouched c
}

give_name_to_d ()
{
  local name=${dev[c]}

  unplug c d
  plug d "$name"
}

name_of_renamed_spare ()
{
  give_name_to_d
  plug c
  dmioctl spare add "${dev[d]}"
  shows '.spares | length' 2
  is_next c
}

name_of_absent_spare ()
{
  give_name_to_d
  dmioctl spare add "${dev[d]}" 2>&1 | grep 'no spare any more'
  shows '.spares | length' 1
}

# clone SPARES COMMAND...
clone ()
{
  copy_disk c e
  plug e
  dmioctl "${@:2}" --overwrite "${dev[e]}"
  is_whole
  [ "$(label_of c)" != "$(label_of e)" ]
  shows '.spares | length' "$1"
  is_next c
}

for part in swapped_names name_of_{renamed,absent}_spare 'clone 2 spare add' 'clone 1 replace 0'; do
  start_over
  new_disks a b c d
  create_on a b
  dmioctl spare add "${dev[c]}"
  $part
done
