#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# three-hosts.sh COMMAND...: runs it beside the hosts of docs/failover.md.  Each is a network
# namespace on one bridge, with a subdirectory of the current directory as its home.  To be started
# in new network and mount namespaces, with which all of this goes away.
#
# Programs of the page that are not what is tested have stand-ins here.

set -e -u -o pipefail

export homes=$PWD DMIO_ROOT=. unit
unit=$(dirname "$0")/../../examples/systemd/dmio-leg.service

sudo ()
{
  "$@"
}

# scp -p FILE HOST:DIRECTORY.  A host's home is its root.
scp ()
{
  install -D -m 600 -t "$homes/${3/:/}" ".$2"
}

# systemctl enable --now dmio-leg: the command of that unit.
# shellcheck disable=SC2034  # the unit uses them
systemctl ()
{
  local DIRECTORY=var/lib/dmio-leg PORT=10809 PARAMETERS=''
  mkdir -p $DIRECTORY run/dmio-leg
  eval "$(sed -n "s|^ExecStart=nbdkit -f|nbdkit|; T; s|\([ =]\)/|\1$PWD/|g; p" "$unit")"
}

export -f sudo scp systemctl

mount -t tmpfs tmpfs /run       # for the names of the namespaces
ip link add bridge0 type bridge
ip link set bridge0 up
number=0
for host in north south west east; do
  number=$(( number + 1 ))
  mkdir $host
  echo "192.0.2.$number $host" >> hosts
  ip netns add $host
  ip link add $host type veth peer name eth0 netns $host
  ip link set $host master bridge0 up
  ip -n $host address add 192.0.2.$number/24 dev eth0
  ip -n $host link set eth0 up
  ip -n $host link set lo up
done
mount --bind hosts /etc/hosts
exec "$@"
