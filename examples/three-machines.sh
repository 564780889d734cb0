#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# One volume on three machines.  Each machine serves a file, and one command mirrors
# the volume over all three.  Reads and writes go on when a cable is unplugged.
#
# The machines are network namespaces, connected to this one by veth pairs as cables.
# This script runs in a namespace of its own, too, so it does not touch the real
# network, and everything is gone when it ends.  It needs root, or a system that
# allows users to make namespaces.
#
# Set DMIO=dmio to use the installed plugin instead of the one that was built in
# this tree.

if [ "${1:-}" != --inside ]; then
  as_root=()
  [ "$(id -u)" -eq 0 ] || as_root=(-r)
  exec unshare "${as_root[@]}" --net --mount "$0" --inside
fi

# shellcheck source-path=SCRIPTDIR source=functions.sh
. "$(dirname "$0")/functions.sh"
mount -t tmpfs tmpfs /run       # for the names of the namespaces
mkdir /run/netns

step "Make three machines, each with a cable to this one, and serve a file on each"
n=0
for machine in north south west; do
  n=$((n + 1))
  ip netns add $machine
  ip link add $machine type veth peer name cable netns $machine
  ip address add 10.0.$n.1/24 dev $machine
  ip link set $machine up
  ip -n $machine address add 10.0.$n.2/24 dev cable
  ip -n $machine link set cable up
  truncate -s 64M $machine.img
  # With more threads Debian 12's nbdkit may abort when a connection is cut.
  serve ip netns exec $machine nbdkit -f --exit-with-parent -t 1 -i 10.0.$n.2 \
    file $machine.img
  await nbdinfo --size nbd://10.0.$n.2
done

step "Mirror a volume over all three with one command"
uri="nbd+unix:///?socket=mirror.sock"
# On real machines, put the two copies of the log on different disks, and use TLS: see tls-psk.sh.
serve nbdkit -f --exit-with-parent -U mirror.sock "$dmio" \
  nbd://10.0.1.2 nbd://10.0.2.2 nbd://10.0.3.2 log=one.dmlog log=two.dmlog init=clean \
  control=control.sock timeout=3 2>mirror.log
await nbdinfo --size "$uri"

step "Write to the volume: all three files have the data"
head -c 20M /dev/urandom >data
run nbdcopy --flush data "$uri"
run cmp -n 20M data north.img
run cmp north.img south.img
run cmp north.img west.img

step "Unplug one machine, and read: the others answer"
run ip link set north down
run nbdcopy "$uri" copy
run cmp -n 20M data copy
await grep 'lost' mirror.log
run grep 'lost' mirror.log

step "Plug it in again: nothing was written meanwhile, so nothing has to be copied"
run ip link set north up
await grep 'connected again' mirror.log
run grep 'connected again' mirror.log
run nbdcopy --flush copy "$uri"

step "Unplug it, and write: its region is out of sync, but the client gets no error"
run ip link set north down
head -c 5M /dev/urandom >more
run nbdcopy --flush more "$uri"
run "$dmioctl" -s control.sock status
if cmp -s -n 5M more north.img; then
  echo "error: the unplugged machine has the new data" >&2
  exit 1
fi

step "Plug it in again: the data that it lacks is copied to it"
run ip link set north up
run "$dmioctl" -s control.sock wait --timeout 60
run cmp north.img south.img

step "It works"
