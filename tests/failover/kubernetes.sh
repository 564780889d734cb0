#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# examples/failover/kubernetes.yml under a real Kubernetes with its default times, by the commands of
# docs/kubernetes.md.  A qemu that is connected goes on without an error or a loss, and a node that returns with
# an empty disk is resynced.  The pauses are printed, not judged.
#
# It is in no run.  Start it as root in the directory 'tests' of a build; it takes about six minutes.  It needs Debian's
# busybox-static, conntrack, containerd, containernetworking-plugins, iptables and runc, and in the PATH etcd, coredns
# and the programs of Kubernetes.  It downloads nothing: the image is made of this machine's files.

# shellcheck source=failover/own-namespaces.sh
. "$(dirname "$0")/own-namespaces.sh"
DMIO_PATIENCE=${DMIO_PATIENCE:-300}
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=failover/nodes.sh
. "$srcdir/failover/nodes.sh"
# shellcheck source=failover/kubernetes-nodes.sh
. "$srcdir/failover/kubernetes-nodes.sh"
set -x

cat "$manual" "$srcdir/../docs/kubernetes.md" > manual.md
manual=$tmp/manual.md
example=$srcdir/../examples/failover/kubernetes.yml
image=$(sed -n '/^ *image: /{ s///p; q }' "$example")
number[client]=4                # a node without pods, whose kube-proxy leads qemu to the Service

add_disk ()
{
  kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: $1}
spec:
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Ti}
  local: {path: /var/lib/dmio-leg}
  nodeAffinity:
    required:
      nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [$1]}]}]
END
}

#-----------------------------------------------------------------------
# The volume

are_ready ()
{
  [ "$(kubectl get nodes | grep -c ' Ready')" -eq 4 ]
}

# has_server NODE: another node than that has a pod that serves.  Sets server and pod.
has_server ()
{
  read -r pod server < <(kubectl get pods -l app=mirror -o json |
    jq -r '.items[] | select(.metadata.deletionTimestamp == null and .status.containerStatuses[0].ready)
           | "\(.metadata.name) \(.spec.nodeName)"') && [ "$server" != "$1" ]
}

is_whole ()
{
  are_ready && has_server none && bounded kubectl exec "$pod" -- dmioctl -m vol status --json |
    jq -e '.mirrored and .log.copies == 3 and all(.legs[]; .state == "in sync")' > /dev/null
}

taken_over ()
{
  wait_for has_server "$old"
  goes_on
}

settle ()
{
  wait_for is_whole
  goes_on
}

add_programs "$DMIOCTL"
pack_image "$image"
start_control_plane
for node in "${nodes[@]}" client; do
  configure_node "$node"
  boot "$node"
done
wait_for are_ready
kubectl cordon client
for node in "${nodes[@]}"; do
  add_disk "$node"
done

cp "$example" .
PATH=${DMIOCTL%/*}:$PATH follow Without 'dmioctl keygen|kubectl (apply|create|exec leg-0|rollout)' bounded
wait_for is_whole

mkdir keys
cp volume.psk keys/keys.psk
client_launcher=(nsenter --net=/run/netns/client)
start_client "$(kubectl get service mirror -o 'jsonpath={.spec.clusterIP}')" "$tmp/keys" Without

old=$server
phase "the pod is moved"
kubectl cordon "$old"
bounded kubectl delete pod "$pod"
taken_over
kubectl uncordon "$old"
settle

old=$server
phase "the node loses power"
power_off "$old"
taken_over
phase "a node returns with an empty disk"
find "$disks/$old" -mindepth 1 -delete
boot "$old"
settle

old=$server
phase "the node is cut off"
unplug "$old"
taken_over
phase "a node returns"
plug "$old"
settle

# The old pod is started again there, and must leave the volume to the new one.
old=$server
phase "the node reaches the legs, but not Kubernetes"
on "$old" iptables -I OUTPUT -d 192.0.2.100 -j DROP
taken_over
wait_for eval "grep -rs 'is using it' $old/log/pods/default_mirror-*"
on "$old" iptables -D OUTPUT -d 192.0.2.100 -j DROP
settle
[ "$(kubectl get pod "$pod" -o 'jsonpath={.status.containerStatuses[0].restartCount}')" -eq 0 ]

phase "the server ends"
bounded kubectl exec "$pod" -- sh -c 'kill 1' || true
goes_on
settle

end_client
bounded kubectl delete deployment mirror --cascade=foreground
same "$disks"/{north,south,west}/vol/leg.img
