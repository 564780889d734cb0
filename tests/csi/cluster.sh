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
  [ "$(kubectl get nodes | grep -c ' Ready')" -eq 3 ]
}

# start_cluster [NAME...]: more names of the image.
start_cluster ()
{
  local node
  add_programs "${DMIOCTL%/*}"/dmio{ctl,-csi} e2fsck losetup mkfs.ext4 mkfs.xfs mount nbdfuse resize2fs \
    sync umount xfs_growfs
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
}

# runs APP [NODE]: a pod of it is ready, on another node than that.  Sets pod and node.
runs ()
{
  # shellcheck disable=SC2034
  read -r pod node < <(kubectl get pods -l "app=$1" -o json |
    jq -r '.items[] | select(.metadata.deletionTimestamp == null and .status.containerStatuses[0].ready)
           | "\(.metadata.name) \(.spec.nodeName)"') && [ "$node" != "${2-}" ]
}
