#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# An empty machine at the address of the last leg in sync does not pass for that leg (Q1), and a retired replica at
# the address of a dead member does not keep the volume from becoming whole (Q19).

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=names/named.sh
. "$srcdir/names/named.sh"
# shellcheck source=lib/leg-servers.sh
. "$srcdir/lib/leg-servers.sh"
# shellcheck source=names/cluster.sh
. "$srcdir/names/cluster.sh"
set -x

# io NAME COMMAND
io ()
{
  bounded qemu-io -f raw -c "$2" "$(dmioctl uri "$1")"
}

for machine in x y z p q; do
  boot $machine
done
on host
dmioctl create one --size 4M "$(at x)" "$(at y),witness" "$(at z),witness"
io one 'write -P 1 0 1M'
kill_named x
mv x real
boot x
wait_for test -e x/one/leg.img
dmioctl stop one
! dmioctl start one || die "the empty leg is served"
kill_named x
swap x real
boot x
dmioctl start one
io one 'read -P 1 0 1M'
dmioctl stop one

dmioctl create three --size 4M --rebuild-after 1s "$(at x)" "$(at y)" "$(at z)"
io three 'write -P 3 0 1M'
dmioctl machine add "$(at p)"
kill_named x
wait_for is_on three 3 p
kill_named y
io three 'write -P 4 0 1M'
swap x y
boot y
dmioctl machine add "$(at q)"
# The server may also take that replica for a stale leg, and resync it.
third=''
wait_for eval 'is_on three 3 q && third=q || { is_on three 3 y && third=y; }'
io three 'read -P 4 0 1M'
dmioctl stop three
cmp z/three/leg.img p/three/leg.img
cmp z/three/leg.img "$third/three/leg.img"
for machine in y z p q; do
  kill_named $machine
done
