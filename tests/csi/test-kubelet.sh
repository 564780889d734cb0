#!/usr/bin/env bash
# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause
#
# The chart and its example under a real Kubernetes, where failover/kubernetes.sh can run and helm is
# installed.  There are no sidecars, so the volume is made by hand.  The times are printed, not judged.
# DMIO_IMAGE can name a directory with the files of the image.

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
for value in imagePullSecret=x legs.nodeselector.a=b rebuildAfter=soon 'legs.tolerations[0].operator=Exists'; do
  ! "$examples/manifests.sh" --set "$value" || die "the chart takes $value"
done
[ "$(manifests --set 'imagePullSecrets[0].name=password' | grep -c '"password"')" -eq 5 ]
[ "$(manifests --set rebuildAfter=off | grep -c guard)" -eq 0 ]

if [ -n "${DMIO_IMAGE-}" ]; then ln -s "$DMIO_IMAGE" root; else collect_image; fi
start_cluster dmio:next
follow Install 'kubectl -n kube-system create' bounded
manifests | kubectl apply -f -
await_rollout
in_controller dmioctl create vol --size 1G nbds://192.0.2.{1,2,3}
in_controller dmioctl destroy vol
[ "$(in_controller dmioctl machine list --json | jq -r 'map(.zone) | sort | join(" ")')" = "zone-0 zone-1 zone-2" ]
kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: vol}
spec:
  storageClassName: dmio
  accessModes: [ReadWriteOnce]
  capacity: {storage: 1Gi}
  csi: {driver: csi.dmio, volumeHandle: vol, fsType: xfs}
END
kubectl apply -f "$examples/claim.yaml"
wait_for runs writer
touch written
keeps_writing
bounded curl -sf "http://192.0.2.${number[$node]}:9728/metrics" | grep 'mirror="vol"' > /dev/null
bounded curl -sf http://192.0.2.1:9729/metrics | grep 'dmio_machine_replicas.* 1'

manifests --dry-run=server --is-upgrade > /dev/null
! manifests --dry-run=server --is-upgrade --set legs.port=10810 || die "the port can be changed"

# A guard that cannot start with its settings is replaced after the next upgrade.
manifests --set guard.resources.requests.cpu=1000 | kubectl apply -f -
system delete pod -l app=dmio-guard --field-selector spec.nodeName=north
wait_for eval 'system get pods -l app=dmio-guard | grep Pending'
manifests --set image=dmio:next,rebuildAfter=10s | kubectl apply -f -
await_rollout
keeps_writing
[ "$(kubectl get pod "$pod" -o 'jsonpath={.status.containerStatuses[0].restartCount}')" -eq 0 ]

old=$node
drain "$old"
wait_for runs writer "$old"
keeps_writing

# No second node can go until the first is deleted and its copy rebuilt, even with a new one at hand.
add_node east 4
wait_for are_ready
! drain --timeout 30s --pod-selector app=dmio-guard "$node" || die "two nodes are drained"
kubectl uncordon "$node"
system logs -l app=dmio-guard --tail=1 | grep "volume 'vol' has a copy on nbds://192.0.2.${number[$old]}"
power_off "$old"
kubectl delete node "$old"
wait_for has_guards 3
[ -e "$disks/east/vol/leg.img" ]
keeps_writing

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
