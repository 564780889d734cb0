# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# shellcheck shell=bash disable=SC2154  # the variables of functions.sh and nodes.sh
#
# Three nodes of Kubernetes with the image of dmio-csi.  Sourced after functions.sh.

# shellcheck source=failover/nodes.sh
. "$srcdir/failover/nodes.sh"
# shellcheck source=failover/kubernetes-nodes.sh
. "$srcdir/failover/kubernetes-nodes.sh"
[ -e "${DMIOCTL%/*}/dmio-csi" ] || skip "dmio-csi is not built, see HACKING.md"
requires helm it

examples=$srcdir/../examples/csi
# shellcheck disable=SC2034
manual=$srcdir/../docs/kubernetes.md
image=$(sed -n 's/^image: //p' "$examples/chart/values.yaml")

system ()
{
  bounded kubectl -n kube-system "$@"
}

are_ready ()
{
  [ "$(kubectl get nodes | grep -c ' Ready')" -eq ${#init[@]} ]
}

# manifests [ARGUMENT...]: a container cannot have a capability that this machine lacks.
manifests ()
{
  local filter=
  setpriv --dump | grep 'bounding set:.*sys_resource' > /dev/null || filter='s/, add: .SYS_RESOURCE.//'
  "$examples/manifests.sh" "$@" | sed "$filter"
}

# In place of build_image: the programs of this build and this machine.
collect_image ()
{
  add_programs "${DMIOCTL%/*}"/dmio{ctl,-csi} curl e2fsck losetup mkfs.ext4 mkfs.xfs mount resize2fs \
    rmdir sync umount xfs_growfs
}

# add_node NODE NUMBER: also for one that returns with the address of another number.
add_node ()
{
  number[$1]=$2
  configure_node "$1"
  boot "$1"
}

drain ()
{
  bounded kubectl drain --ignore-daemonsets --delete-emptydir-data "$@"
}

# has_guards N: so many are wanted and ready.
has_guards ()
{
  [ "$(system get replicaset dmio-guard -o 'jsonpath={.spec.replicas} {.status.readyReplicas}')" = "$1 $1" ]
}

# start_cluster [NAME...]: more names of the image, whose files are in the directory root.
start_cluster ()
{
  local node
  pack_image "$image" busybox:stable "$@"
  start_control_plane
  for node in "${nodes[@]}"; do
    configure_node "$node"
    boot "$node"
  done
  wait_for are_ready
  at_exit "tail -n 15 ${tmp@Q}/*/log/pods/*dmio*/*/*.log > ${tmp@Q}/pods.log"
}

await_rollout ()
{
  system rollout status daemonset/dmio-leg
  system rollout status daemonset/dmio-node
  wait_for has_guards ${#init[@]}
}

# runs APP [NODE]: a pod of it is ready, on another node than that.  Sets pod and node.
runs ()
{
  # shellcheck disable=SC2034
  read -r pod node < <(kubectl get pods -l "app=$1" -o json |
    jq -r '.items[] | select(.metadata.deletionTimestamp == null and .status.containerStatuses[0].ready)
           | "\(.metadata.name) \(.spec.nodeName)"') && [ "$node" != "${2-}" ]
}
