# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# A mirror on three nodes, served at nbds://mirror by a pod that can run on any node.  When the node of that pod is lost,
# Kubernetes starts another without knowing whether the old one has ended; takeover=yes makes that safe.
#
# If the old node is cut off from Kubernetes but still reaches the legs, it starts its container again, and the two pods
# take the mirror from each other until that node is back or switched off.  No data is harmed, but clients are.
#
# There is no image of dmio: make one of Debian with the packages of 'make deb', and name it below.  Before the first
# start of the Deployment, run its command once with init=clean instead of takeover=yes, and end that.
#
# Only who has a key can connect.  Make the keys first, and give clients volume.psk alone:
#
#   psktool -u mirror -p legs.psk
#   psktool -u client -p volume.psk
#   kubectl create secret generic legs --from-file=legs.psk
#   kubectl create secret generic volume --from-file=volume.psk

apiVersion: v1
kind: Service
metadata:
  name: legs
spec:
  clusterIP: None                       # gives the pods the names leg-0.legs, ...
  selector: {app: leg}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: leg
spec:
  serviceName: legs
  replicas: 3
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: leg}
  template:
    metadata:
      labels: {app: leg}
    spec:
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: leg}
      containers:
        - name: leg
          image: dmio:0.2.0
          command:
            - sh
            - -ec
            - |
              truncate -s '>1G' /data/leg.img
              exec nbdkit -f -p 10810 --tls=require --tls-psk=/keys/legs/legs.psk dmio-leg /data/leg.img
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: legs, mountPath: /keys/legs}
        - name: log
          image: dmio:0.2.0
          command:
            - sh
            - -ec
            - |
              truncate -s '>32M' /data/log.img
              exec nbdkit -f -p 10811 --tls=require --tls-psk=/keys/legs/legs.psk dmio-leg /data/log.img
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: legs, mountPath: /keys/legs}
      volumes:
        - {name: legs, secret: {secretName: legs}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 2Gi}
---
apiVersion: v1
kind: Service
metadata:
  name: mirror
spec:
  selector: {app: mirror}
  ports:
    - port: 10809
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mirror
spec:
  replicas: 1                           # two would keep taking the mirror from each other
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: mirror}
  template:
    metadata:
      labels: {app: mirror}
    spec:
      tolerations:                      # instead of five minutes
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 10}
      containers:
        - name: mirror
          image: dmio:0.2.0
          command:
            - nbdkit
            - -f
            - --tls=require
            - --tls-psk=/keys/volume/volume.psk
            - dmio
            - nbds://mirror@leg-0.legs:10810/?tls-psk-file=/keys/legs/legs.psk
            - nbds://mirror@leg-1.legs:10810/?tls-psk-file=/keys/legs/legs.psk
            - nbds://mirror@leg-2.legs:10810/?tls-psk-file=/keys/legs/legs.psk
            - log=nbds://mirror@leg-0.legs:10811/?tls-psk-file=/keys/legs/legs.psk
            - log=nbds://mirror@leg-1.legs:10811/?tls-psk-file=/keys/legs/legs.psk
            - log=nbds://mirror@leg-2.legs:10811/?tls-psk-file=/keys/legs/legs.psk
            - log-quorum=majority
            - timeout=5
            - control=/tmp/control
            - takeover=yes
          readinessProbe:
            exec:
              command: [dmioctl, -s, /tmp/control, status]
            periodSeconds: 2
          volumeMounts:
            - {name: legs, mountPath: /keys/legs}
            - {name: volume, mountPath: /keys/volume}
      volumes:
        - {name: legs, secret: {secretName: legs}}
        - {name: volume, secret: {secretName: volume}}
