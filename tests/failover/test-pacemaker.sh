#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# Corosync and Pacemaker on three nodes, with the settings of docs/cluster-managers.md.  A qemu that is connected
# goes on without an error or a loss, whatever happens to the node that serves.  Its pauses are printed, not judged.
#
# DMIO_ROUNDS: how often each fault happens.

# shellcheck source=failover/own-namespaces.sh
. "$(dirname "$0")/own-namespaces.sh"
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=failover/nodes.sh
. "$srcdir/failover/nodes.sh"
requires corosync corosync
requires pacemakerd pacemaker
requires pcs pcs
[ -e /usr/lib/ocf/resource.d/heartbeat/IPaddr2 ] || skip "IPaddr2 not found, install resource-agents"
set -x

install_privately
install -D "$srcdir/../examples/failover/dmio" /usr/lib/ocf/resource.d/dmio/dmio
mkdir keys

cat > /etc/corosync/corosync.conf <<END
totem {
  version: 2
  cluster_name: dmio
  $(from_manual Pacemaker 'token: ')
}
quorum {
  provider: corosync_votequorum
}
logging {
  to_stderr: yes
  to_syslog: no
}
system {
  sched_rr: no
  priority: max
  move_to_root_cgroup: no
}
resources {
  watchdog_device: off
}
nodelist {
END
dmioctl keygen key.psk
dmioctl keygen volume.psk
cp volume.psk keys/keys.psk
for node in "${nodes[@]}"; do
  echo "192.0.2.${number[$node]} $node" >> /etc/hosts
  printf 'node {\nname: %s\nnodeid: %s\nring0_addr: %s\n}\n' "$node" "${number[$node]}" "$node" \
    >> /etc/corosync/corosync.conf
  mkdir -p "$node"/{etc,lib/{corosync,pcsd,pacemaker/{cib,cores,pengine}},log/pacemaker}
  chown -R hacluster: "$node"/{lib,log}/pacemaker
  cp key.psk volume.psk "$node/etc"
done
echo "}" >> /etc/corosync/corosync.conf

merge_logs ()
{
  grep -hE '(notice|warning|error|crit):' "$tmp"/*/log/pacemaker/*.log | sort -s -k 3,3 > "$tmp/pacemaker.log"
}
at_exit merge_logs

boot ()
{
  # shellcheck disable=SC2016
  power_on "$1" sh -ec '
    mount --bind "$0/etc" /etc/dmio
    mkdir /run/resource-agents
    nbdkit -f --tls=require --tls-psk=/etc/dmio/key.psk dmio-leg dir=/var/lib/dmio-leg &
    corosync -f &
    pacemakerd &
    wait' "$1"
}

# has_server NODE: another node than that has the address.  Sets server.
has_server ()
{
  for server in "${!init[@]}"; do
    [ "$server" != "$1" ] && [[ $(ip -n "$server" address) == *" 192.0.2.10/"* ]] && return
  done
  return 1
}

# Each node sees all, and Pacemaker has nothing left to do.
is_settled ()
{
  local node
  for node in "${nodes[@]}"; do
    [[ $(on "$node" crm_mon -1 2>&1) == *"Online: [ ${nodes[*]} ]"* ]] || return 1
  done
  on north crm_resource --wait
}

is_whole ()
{
  has_server none && on "$server" dmioctl -m vol status --json |
    jq -e '.mirrored and .log.copies == 3 and all(.legs[]; .state == "in sync")' > /dev/null
}

settle ()
{
  wait_for is_settled
  wait_for is_whole
  goes_on
}

for node in "${nodes[@]}"; do
  boot "$node"
done
wait_for is_settled

follow Pacemaker 'dmioctl (create|stop) ' on north
for node in south west; do
  follow Pacemaker 'dmioctl import ' on $node
done
follow Pacemaker 'pcs (property|resource (defaults|create)) ' on north
wait_for is_whole
start_client 192.0.2.10 "$tmp/keys" Clients

# taken_over: from the node "old".
taken_over ()
{
  wait_for has_server "$old"
  goes_on
}

pid_of_server ()
{
  on "$server" cat /run/resource-agents/dmio-mirror.pid
}

# The client's kernel has nothing to send again: that of the node has acknowledged all.
is_held ()
{
  [ "$(ss -Htn state established dport = :10810 | awk '{ print $2 }')" = 0 ]
}

for (( round = 1; round <= ${DMIO_ROUNDS:-1}; round++ )); do
  old=$server
  phase "$round: the volume is moved"
  follow Pacemaker 'pcs resource move ' on "$old"
  taken_over
  settle

  old=$server
  phase "$round: the node loses power"
  power_off "$old"
  taken_over
  phase "$round: a node returns"
  boot "$old"
  settle

  old=$server
  phase "$round: the node is cut off"
  unplug "$old"
  taken_over
  phase "$round: a node returns"
  plug "$old"
  settle

  old=$server
  phase "$round: the node dies holding a request"
  on "$old" sh -c "kill -STOP $(pid_of_server)"
  sleep 0.3
  wait_for is_held
  power_off "$old"
  taken_over
  phase "$round: a node returns"
  boot "$old"
  settle

  phase "$round: the server is killed"
  on "$server" sh -c "kill -KILL $(pid_of_server)"
  goes_on
  settle
done

end_client
on north pcs resource disable volume --wait=60
same "$disks"/{north,south,west}/vol/leg.img
