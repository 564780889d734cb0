#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Q8: all spellings of an address are one machine, also while it is off.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# other MACHINE: its address without the slash.
other ()
{
  echo "NBDS+unix://?socket=$tmp/$1.sock"
}

for m in n s w e; do
  boot $m
done
on one
exits 1 'named twice' create vol --size 4M "$(at n)" "$(other n)" "$(at w)"
dmioctl create vol --size 4M "$(at n)" "$(other s)" "$(at w)"

# Earlier releases have stored each spelling.
printf '%s\n' "$(other e)" "$(at e)" "$(other w)" > one/etc/dmio/machines
kill_named w
[ "$(dmioctl machine list --json | jq length)" -eq 4 ]
exits 0 'vol has moved' machine drain "$(other w)"
wait_for has vol 3 3
dmioctl machine remove --force "$(at e)"
machine_has e .added false
dmioctl stop vol
stop_named n s e
