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

export homes=$PWD agent
agent=$(dirname "$0")/../../examples/failover/dmio

sudo ()
{
  "$@"
}

# scp -p FILE... HOST:
scp ()
{
  local host=${*: -1}
  cp "${@:1:$#-1}" "$homes/${host%:}"
}

# The effect of a gratuitous ARP.
arping ()
{
  local host
  for host in north south west; do
    ip -n $host neighbour flush to "${*: -1}"
  done
}

# pcs resource create NAME AGENT PARAMETER=VALUE...: starts, monitors and stops our agent, with the
# host's home for /etc/dmio.
pcs ()
{
  local argument action environment=("HA_RSCTMP=$PWD/state")
  [ "$4" = ocf:dmio:dmio ] || return 0
  for argument in "${@:5}"; do
    [[ $argument != *=* ]] || environment+=("OCF_RESKEY_${argument//\/etc\/dmio/$PWD}")
  done
  for action in start monitor stop; do
    env "${environment[@]}" sh "$agent" $action > /dev/null || return
  done
}

export -f sudo scp arping pcs

mount -t tmpfs tmpfs /run       # for the names of the namespaces
ip link add bridge0 type bridge
ip link set bridge0 up
number=0
for host in north south west; do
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
