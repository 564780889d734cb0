# dmio
# Copyright the dmio authors
# SPDX-License-Identifier: BSD-3-Clause

# Leg servers on three nodes, and their volume 'vol', served at nbds://mirror:10810 by a pod that can run on any node.
# When the node of that pod is lost, Kubernetes starts another without knowing whether the old one has ended;
# takeover=yes makes that safe.  docs/kubernetes.md has the commands that make the keys and the volume.
#
# Nothing here makes a volume, so an empty disk never passes for an old one: it gets a blank replica, which is resynced
# before it is read.  For another volume, copy the last Service and the Deployment.
#
# There is no image of dmio: make one of Debian with the packages of 'make deb', and name it below.

apiVersion: v1
kind: Service
metadata:
  name: legs
spec:
  clusterIP: None                       # gives the pods the names leg-0.legs, ...
  publishNotReadyAddresses: true        # the mirror finds out sooner than Kubernetes which of them answer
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
      terminationGracePeriodSeconds: 2  # nbdkit waits for its clients to leave; SIGKILL does no harm
      containers:
        - name: leg
          image: dmio:0.7.0
          command:
            - nbdkit
            - -f
            - --threads=4
            - --tls=require
            - --tls-psk=/etc/dmio/key.psk
            - dmio-leg
            - dir=/var/lib/dmio-leg
          readinessProbe:
            exec:
              command: [dmioctl, list, "nbds://localhost"]
            periodSeconds: 5
            timeoutSeconds: 10
          volumeMounts:
            - {name: data, mountPath: /var/lib/dmio-leg}
            - {name: key, mountPath: /etc/dmio/key.psk, subPath: key.psk}
      volumes:
        - {name: key, secret: {secretName: legs, defaultMode: 0400}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 110Gi}
---
apiVersion: policy/v1
kind: PodDisruptionBudget               # 'kubectl drain' leaves a majority
metadata:
  name: legs
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: leg}
---
apiVersion: v1
kind: Service
metadata:
  name: mirror
spec:
  selector: {app: mirror}
  ports:
    - port: 10810
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: mirror
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels: {app: mirror}
  template:
    metadata:
      labels: {app: mirror}
    spec:
      tolerations:                      # instead of five minutes
        - {key: node.kubernetes.io/unreachable, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
        - {key: node.kubernetes.io/not-ready, operator: Exists, effect: NoExecute, tolerationSeconds: 0}
      terminationGracePeriodSeconds: 5
      containers:
        - name: mirror
          image: dmio:0.7.0
          # A pod takes over only until it has served.  Else one whose node is cut off from Kubernetes, but not from the
          # legs, would take the volume back from its successor whenever its container is restarted.
          command:
            - sh
            - -ec
            - |
              [ -e /run/dmio/vol/pid ] && takeover=no || takeover=yes
              exec nbdkit -f -P /run/dmio/vol/pid -p 10810 --tls=require --tls-psk=/etc/dmio/volume.psk \
                dmio config=/etc/dmio/vol.conf control=/run/dmio/vol/control takeover=$takeover
          readinessProbe:
            exec:
              command: [dmioctl, -m, vol, status]
            periodSeconds: 1
            timeoutSeconds: 10
          livenessProbe:                # without a majority it holds its clients, while another pod may be serving
            exec:
              command:
                - sh
                - -ec
                - |
                  status=$(dmioctl -m vol status --json)
                  case $status in *'"no majority'*) exit 1; esac
            initialDelaySeconds: 60
            periodSeconds: 5
            timeoutSeconds: 10
          volumeMounts:
            - {name: etc, mountPath: /etc/dmio}
            - {name: run, mountPath: /run/dmio/vol}
      volumes:
        - {name: run, emptyDir: {}}
        - name: etc
          projected:
            defaultMode: 0400
            sources:
              - secret: {name: legs}
              - secret: {name: volume}
              - configMap: {name: vol}
