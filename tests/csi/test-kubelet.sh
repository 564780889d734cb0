#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The chart and its example under a real Kubernetes, where failover/kubernetes.sh can run and helm is
# installed.  There are no sidecars, so the volume is made by hand.  The times are printed, not judged.

# shellcheck source=failover/own-namespaces.sh
. "$(dirname "$0")/../failover/own-namespaces.sh"
DMIO_PATIENCE=${DMIO_PATIENCE:-300}
# shellcheck source=lib/functions.sh
. "$(dirname "$0")/../lib/functions.sh"
# shellcheck source=csi/cluster.sh
. "$srcdir/csi/cluster.sh"
set -x

has_written ()
{
  bounded kubectl exec "$pod" -- sh -c 'cp /data/log /tmp; sync /data/log; cat /tmp/log' > new &&
    ! cmp -s written new
}

# All that was flushed is there, and more.
keeps_writing ()
{
  wait_for has_written
  cmp -n "$(stat -c %s written)" written new
  mv new written
}

in_controller ()
{
  system exec "$(system get pods -l app=dmio-controller -o name)" -c driver -- "$@"
}

diff -B "$examples/dmio.yaml" <("$examples/manifests.sh")
start_cluster dmio:next
follow Install 'kubectl -n kube-system create' bounded
kubectl apply -f "$examples/dmio.yaml"
await_rollout
in_controller dmioctl create vol --size 1G nbds://192.0.2.{1,2,3}
in_controller dmioctl destroy vol
kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: vol}
spec:
  storageClassName: dmio
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  csi: {driver: csi.dmio, volumeHandle: vol}
END
kubectl apply -f "$examples/claim.yaml"
wait_for runs writer
touch written
keeps_writing
bounded curl -sf "http://192.0.2.${number[$node]}:9728/metrics" | grep 'mirror="vol"' > /dev/null
bounded curl -sf http://192.0.2.1:9729/metrics | grep 'dmio_machine_replicas.* 1'

"$examples/manifests.sh" --set image=dmio:next | kubectl apply -f -
await_rollout
keeps_writing
[ "$(kubectl get pod "$pod" -o 'jsonpath={.status.containerStatuses[0].restartCount}')" -eq 0 ]

old=$node
bounded kubectl drain --ignore-daemonsets --delete-emptydir-data "$old"
wait_for runs writer "$old"
keeps_writing
kubectl uncordon "$old"

old=$node died=$SECONDS
power_off "$old"
wait_for runs writer "$old"
echo "The pod runs again after $((SECONDS - died)) s."
keeps_writing

kubectl delete deployment writer
wait_for eval "! on $node test -e /run/dmio-csi/etc/dmio/vol.conf"
mkdir out
mount -o ro,loop,norecovery "$disks/$node/vol/leg.img" out
cp out/log new
umount out
cmp -n "$(stat -c %s written)" written new
