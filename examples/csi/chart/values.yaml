# From ../Containerfile.
image: dmio:0.6.0

# The sidecars of Kubernetes.  Put the registry from which your cluster gets them before sig-storage.
sidecars:
  repository: sig-storage
  provisioner: v5.3.0
  resizer: v1.14.0
  snapshotter: v8.3.0

# The Secret whose key.psk is the key for TLS.
secret: dmio

kubeletDirectory: /var/lib/kubelet

legs:
  directory: /var/lib/dmio-leg
  nodeSelector: {}
  tolerations: []
  # Both are opened on the address of the node.
  port: 10809
  metricsPort: 9729

agent:
  metricsPort: 9728

storageClass:
  name: dmio
  reclaimPolicy: Delete
  parameters:
    copies: "3"
    csi.storage.k8s.io/fstype: ext4

# This needs the snapshot controller of Kubernetes, and its custom resources.
snapshots: false
