#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# In a directory that was entered through a symbolic link, ".." is what the kernel says: for
# regions, sidecars, log=, control=, sockets in URIs, dmioctl and the leg server.

# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=lib/mirror.sh
. "$srcdir/lib/mirror.sh"

mkdir -p disk/vms home
ln -s ../disk/vms home/vms
make_regions 1M disk/{a,b,c,d}.img
random_file precious 1M
for name in a c d; do cp precious home/$name.img; done
cd home/vms

start_nbdkit "${DMIO_PLUGIN%/*}/nbdkit-dmio-leg-plugin.so" ../d.img terms=../d.term
leg_server=$server_pid
ln -s "$server_socket" "$tmp/disk/leg.sock"

control=../ctl
start_mirror ../a.img ../b.img init=clean
dmioctl add ../c.img
dmioctl add 'nbd+unix:///?socket=../leg.sock'
dmioctl log add ../more.log
dmioctl integrity on
wait_in_sync 120
dmioctl remove ../b.img
ls "$tmp"/disk/{ctl,d.term,more.log,{a,c}.img.{dmlog,dmsum}}
stop_server
stop_servers "$leg_server"

cd "$tmp"
control=$tmp/ctl
same precious home/{a,c,d}.img
[ "$(echo home/*)" = "home/a.img home/c.img home/d.img home/vms" ]

# A leg is known as missing although the kernel cannot follow its ".." then.  "~/" is the home
# directory also where the shell has left it.
mkdir -p mount/sub
make_regions 1M home/e.img mount/f.img
# shellcheck disable=SC2088
regions=('~/e.img' mount/sub/../f.img)
launcher=(env "HOME=$tmp/home")
start_mirror "${regions[@]}" init=clean
stop_server
mv mount away
start_mirror "${regions[@]}" degraded=yes
has_state 1 missing
stop_server
mv away mount
start_mirror "${regions[@]}"
wait_in_sync 120
stop_server
