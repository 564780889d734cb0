# From ../Containerfile.
image: dmio:0.7.0
imagePullPolicy: IfNotPresent
# For a registry that wants a password: [{name: SECRET}]
imagePullSecrets: []

# The sidecars of Kubernetes.  Put the registry from which your cluster gets them before sig-storage.
sidecars:
  repository: sig-storage
  provisioner: v5.3.0
  resizer: v1.14.0
  snapshotter: v8.3.0
  resources: {requests: {cpu: 10m, memory: 32Mi}}

# The Secret whose key.psk has the keys for TLS.
secret: dmio

kubeletDirectory: /var/lib/kubelet

# The copies of a node that has been away so long are rebuilt on other nodes.  This holds for all
# claims, also those that exist.  With "off" there are no guards, so nothing makes a drain wait.
rebuildAfter: 5m

legs:
  directory: /var/lib/dmio-leg
  # The part of its file system that stays free.  "auto" is 12% if kubelet uses that file system,
  # and else 0%.  By default, kubelet deletes unused images below 15%, and evicts pods below 10%.
  keepFree: auto
  # Copies go to different zones.  A node's zone is that in zones, as in {NODE: ZONE}, or else the
  # value of this label when its pod starts.  With "", the pods do not ask Kubernetes.
  zoneLabel: topology.kubernetes.io/zone
  zones: {}
  # These choose the storage nodes.  Each toleration needs a key.
  nodeSelector: {}
  tolerations: []
  # All ports are opened on the address of the node.
  port: 10809
  metricsPort: 9729
  priorityClassName: system-node-critical
  resources: {requests: {cpu: 50m, memory: 128Mi}}

# A pod on each storage node, which makes 'kubectl drain' wait.
guard:
  enabled: true
  port: 9730
  # The names of PersistentVolumes that no drain is to wait for.
  ignore: []
  ignoreSingleCopies: false
  priorityClassName: system-node-critical
  resources: {requests: {cpu: 10m, memory: 32Mi}}

# The agent runs wherever the node's driver does.  A memory limit that kills it fails all devices
# of its node.
agent:
  metricsPort: 9728
  priorityClassName: system-node-critical
  resources: {requests: {cpu: 50m, memory: 256Mi}}
  metricsResources: {requests: {cpu: 5m, memory: 16Mi}}

node:
  # These choose the nodes whose pods can use claims.
  nodeSelector: {}
  tolerations: [{operator: Exists}]
  priorityClassName: system-node-critical
  resources: {requests: {cpu: 10m, memory: 32Mi}}

controller:
  nodeSelector: {}
  tolerations: []
  priorityClassName: system-cluster-critical
  resources: {requests: {cpu: 10m, memory: 64Mi}}

storageClass:
  name: dmio
  reclaimPolicy: Delete
  parameters:
    copies: "3"
    csi.storage.k8s.io/fstype: ext4

# This needs the snapshot controller of Kubernetes, and its custom resources.
snapshots: false
