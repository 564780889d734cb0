# Made from the chart by manifests.sh.
---
# Source: dmio/templates/guard.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: dmio-guard, namespace: kube-system}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: dmio-guard}
---
# Source: dmio/templates/controller.yaml
apiVersion: v1
kind: ServiceAccount
metadata: {name: dmio-controller, namespace: kube-system}
---
# Source: dmio/templates/legs.yaml
apiVersion: v1
kind: ServiceAccount
metadata: {name: dmio-zone, namespace: kube-system}
---
# Source: dmio/templates/classes.yaml
# Guards, leg servers and the controller follow this without a restart.
apiVersion: v1
kind: ConfigMap
metadata: {name: dmio-ignore, namespace: kube-system}
data:
  volumes: ""

---
# Source: dmio/templates/classes.yaml
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: dmio}
provisioner: csi.dmio
allowVolumeExpansion: true
reclaimPolicy: Delete
parameters:
  copies: "3"
  csi.storage.k8s.io/fstype: "ext4"
---
# Source: dmio/templates/controller.yaml
# For the sidecars.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: dmio-controller}
rules:
  - {apiGroups: [""], resources: [persistentvolumes], verbs: [get, list, watch, create, patch, delete]}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get, list, watch, update]}
  - {apiGroups: [""], resources: [persistentvolumeclaims/status], verbs: [patch]}
  - {apiGroups: [""], resources: [events], verbs: [create, patch]}
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
  - {apiGroups: [storage.k8s.io], resources: [storageclasses, volumeattributesclasses], verbs: [get, list, watch]}
---
# Source: dmio/templates/legs.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: dmio-zone}
rules: [{apiGroups: [""], resources: [nodes], verbs: [get]}]
---
# Source: dmio/templates/controller.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: dmio-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: dmio-controller}
subjects: [{kind: ServiceAccount, name: dmio-controller, namespace: kube-system}]

---
# Source: dmio/templates/legs.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: dmio-zone}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: dmio-zone}
subjects: [{kind: ServiceAccount, name: dmio-zone, namespace: kube-system}]

---
# Source: dmio/templates/guard.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: dmio-controller, namespace: kube-system}
rules:
  - {apiGroups: [apps], resources: [daemonsets], resourceNames: [dmio-leg], verbs: [get]}
  - {apiGroups: [apps], resources: [replicasets/scale], resourceNames: [dmio-guard], verbs: [get, patch]}
  - {apiGroups: [apps], resources: [replicasets], resourceNames: [dmio-guard], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list, delete]}
---
# Source: dmio/templates/guard.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: dmio-controller, namespace: kube-system}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: dmio-controller}
subjects: [{kind: ServiceAccount, name: dmio-controller, namespace: kube-system}]

---
# Source: dmio/templates/legs.yaml
# Its name has the addresses of all leg servers.
apiVersion: v1
kind: Service
metadata: {name: dmio-legs, namespace: kube-system}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: dmio-leg}
  ports:
    - {name: nbd, port: 10809}
    - {name: metrics, port: 9729}
---
# Source: dmio/templates/agent.yaml
# The servers and devices of a node live in this pod, so an upgrade leaves it alone.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dmio-agent, namespace: kube-system}
spec:
  selector:
    matchLabels: {app: dmio-agent}
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {app: dmio-agent}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9728"}
    spec:
      automountServiceAccountToken: false
      priorityClassName: "system-node-critical"
      imagePullSecrets: []
      hostNetwork: true # the kernel's NBD client is only in the first network namespace
      dnsPolicy: ClusterFirstWithHostNet
      shareProcessNamespace: true # its first process reaps the servers
      nodeSelector: {}
      tolerations: [{"operator":"Exists"}]
      terminationGracePeriodSeconds: 86400 # it ends when no volume is staged
      containers:
        - name: agent
          image: dmio:0.7.0
          imagePullPolicy: IfNotPresent
          command: [dmio-csi, agent, "--legs=dmio-legs.kube-system.svc:10809", --key=/key/key.psk]
          env: [{name: DMIO_ROOT, value: /run/dmio-csi}]
          readinessProbe: {exec: {command: [dmio-csi, probe, "--endpoint=/run/dmio-csi/agent.sock"]}, timeoutSeconds: 15}
          resources: {"requests":{"cpu":"50m","memory":"256Mi"}}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: root, mountPath: /run/dmio-csi}
            - {name: dev, mountPath: /dev}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
            - {name: key, mountPath: /key}
        - name: metrics
          image: dmio:0.7.0
          imagePullPolicy: IfNotPresent
          command:
            - sh
            - -fc
            - |
              case $IP in *:*) any=[::] ;; *) any=0.0.0.0 ;; esac
              exec dmioctl metrics "--listen=$any:9728"
          env:
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: DMIO_ROOT, value: /run/dmio-csi}
          resources: {"requests":{"cpu":"5m","memory":"16Mi"}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: root, mountPath: /run/dmio-csi, readOnly: true}
      volumes:
        - {name: root, hostPath: {path: /run/dmio-csi, type: DirectoryOrCreate}}
        - {name: dev, hostPath: {path: /dev}}
        - {name: modules, hostPath: {path: /lib/modules}}
        - {name: key, secret: {secretName: dmio, defaultMode: 0440}}

---
# Source: dmio/templates/legs.yaml
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dmio-leg, namespace: kube-system}
spec:
  selector:
    matchLabels: {app: dmio-leg}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  template:
    metadata:
      labels: {app: dmio-leg}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "9729"}
    spec:
      automountServiceAccountToken: false
      priorityClassName: "system-node-critical"
      imagePullSecrets: []
      hostNetwork: true # so a leg server keeps its address
      dnsPolicy: ClusterFirstWithHostNet
      nodeSelector: {}
      tolerations: []
      terminationGracePeriodSeconds: 600 # for preStop
      serviceAccountName: dmio-zone
      initContainers:
        - name: zone
          image: dmio:0.7.0
          imagePullPolicy: IfNotPresent
          command: [sh, -c, "dmio-csi zone --node-id=$NODE --zone-label=topology.kubernetes.io/zone > /tmp/zone"]
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: DMIO_ROOT, value: /dev/dmio} # no other container sees this
          resources: {"requests":{"cpu":"50m","memory":"128Mi"}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
            - {name: tmp, mountPath: /tmp}
      containers:
        - name: leg
          image: dmio:0.7.0
          imagePullPolicy: IfNotPresent
          command:
            - sh
            - -c
            - |
              case $IP in *:*) host=[$IP] ;; *) host=$IP ;; esac
              echo "--machine=nbds://$host:10809 --legs=dmio-legs.kube-system.svc:10809 --guard-port=9730 --ignore=/ignore/volumes" > /tmp/options
              [ ! -e /tmp/zone ] || read -r zone < /tmp/zone
              # kubelet keeps the second file in its own directory.
              [ "`stat -c %d /data`" = "`stat -c %d /dev/termination-log`" ] && free=12% || free=0%
              exec dmio-csi leg --key=/key/key.psk -- \
                nbdkit -f -i "$IP" -p 10809 --tls=require --tls-psk=/tmp/etc/dmio/key.psk \
                dmio-leg dir=/data "metrics=$host:9729" keep-free=$free ${zone:+zone=$zone}
          env:
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: DMIO_ROOT, value: /tmp}
          livenessProbe:
            exec: {command: [sh, -fc, "exec dmio-csi leg-alive `cat /tmp/options`"]}
            periodSeconds: 20
            timeoutSeconds: 30
            terminationGracePeriodSeconds: 10
          # A new pod is ready when the volumes could do without any other; an old one ends when
          # they can do without it.
          readinessProbe:
            exec: {command: [sh, -fc, "exec dmio-csi leg-ready `cat /tmp/options`"]}
            periodSeconds: 5
            timeoutSeconds: 30
          lifecycle:
            preStop:
              exec: {command: [sh, -fc, "dmio-csi leg-stop `cat /tmp/options` 2>&1 | tee /proc/1/fd/2"]}
          resources: {"requests":{"cpu":"50m","memory":"128Mi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            # The writeback of devices on this node waits for it, so it becomes an I/O flusher.
            capabilities: {drop: [ALL], add: [SYS_RESOURCE]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: key, mountPath: /key}
            - {name: ignore, mountPath: /ignore}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: data, hostPath: {path: "/var/lib/dmio-leg", type: DirectoryOrCreate}}
        - {name: key, secret: {secretName: dmio, defaultMode: 0440}}
        - {name: ignore, configMap: {name: dmio-ignore}}
        - {name: tmp, emptyDir: {medium: Memory}}
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
---
# Source: dmio/templates/node.yaml
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dmio-node, namespace: kube-system}
spec:
  selector:
    matchLabels: {app: dmio-node}
  template:
    metadata:
      labels: {app: dmio-node}
    spec:
      automountServiceAccountToken: false
      priorityClassName: "system-node-critical"
      imagePullSecrets: []
      nodeSelector: {}
      tolerations: [{"operator":"Exists"}]
      containers:
        - name: driver
          image: dmio:0.7.0
          imagePullPolicy: IfNotPresent
          command:
            - dmio-csi
            - node
            - --node-id=$(NODE)
            - --endpoint=/var/lib/kubelet/plugins/csi.dmio.sock
            - --registration=/var/lib/kubelet/plugins_registry/csi.dmio.sock
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: DMIO_ROOT, value: /run/dmio-csi}
          livenessProbe: {exec: {command: [dmio-csi, probe, "--endpoint=/var/lib/kubelet/plugins/csi.dmio.sock"]}, timeoutSeconds: 15}
          resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: kubelet, mountPath: /var/lib/kubelet, mountPropagation: Bidirectional}
            - {name: root, mountPath: /run/dmio-csi}
            - {name: dev, mountPath: /dev}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: kubelet, hostPath: {path: /var/lib/kubelet, type: Directory}}
        - {name: root, hostPath: {path: /run/dmio-csi, type: DirectoryOrCreate}}
        - {name: dev, hostPath: {path: /dev}}
        - {name: tmp, emptyDir: {}}

---
# Source: dmio/templates/guard.yaml
# The controller sets the replicas to the number of storage nodes.  At an upgrade, a Deployment would
# delete the guard of a node whose drain is waiting.
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: dmio-guard, namespace: kube-system}
spec:
  selector:
    matchLabels: {app: dmio-guard}
  template:
    metadata:
      labels: {app: dmio-guard}
      annotations:
        # The guard of a drained node stays pending, and is no reason to add a node.
        cluster-autoscaler.kubernetes.io/pod-scale-up-delay: 87600h
        # The controller replaces a pending guard that has other values.
        csi.dmio/values: "50fb88f27ccaf48e"
    spec:
      automountServiceAccountToken: false
      priorityClassName: "system-node-critical"
      imagePullSecrets: []
      hostNetwork: true # other guards find it at the address of its leg server
      dnsPolicy: ClusterFirstWithHostNet
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534}
      nodeSelector: {}
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: dmio-leg}}}
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: dmio-guard}}}
      # Kubernetes evicts the guard of a dead node after five minutes, so that node can be replaced.
      tolerations:
        - {key: node.kubernetes.io/disk-pressure}
        - {key: node.kubernetes.io/memory-pressure}
        - {key: node.kubernetes.io/pid-pressure}
      terminationGracePeriodSeconds: 600 # for preStop
      containers:
        - name: guard
          image: dmio:0.7.0
          imagePullPolicy: IfNotPresent
          command:
            - sh
            - -fc
            - |
              case $IP in *:*) host=[$IP] ;; *) host=$IP ;; esac
              echo "--machine=nbds://$host:10809 --legs=dmio-legs.kube-system.svc:10809 --guard-port=9730 --ignore=/ignore/volumes" > /dev/shm/options
              exec dmio-csi guard --key=/key/key.psk `cat /dev/shm/options`
          env:
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: DMIO_ROOT, value: /dev/shm} # 'kubectl drain' objects to an emptyDir
          ports: [{containerPort: 9730, hostPort: 9730}]
          readinessProbe:
            exec: {command: [dmio-csi, guard-ready]}
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 1
          # A drain waits for this too, so it catches a fault that the budget does not show yet.
          lifecycle:
            preStop:
              exec: {command: [sh, -fc, "dmio-csi guard-stop `cat /dev/shm/options` 2>&1 | tee /proc/1/fd/2"]}
          resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: key, mountPath: /key}, {name: ignore, mountPath: /ignore}]
      volumes:
        - {name: key, secret: {secretName: dmio, defaultMode: 0440}}
        - {name: ignore, configMap: {name: dmio-ignore}}
---
# Source: dmio/templates/controller.yaml
apiVersion: apps/v1
kind: Deployment
metadata: {name: dmio-controller, namespace: kube-system}
spec:
  replicas: 1
  # Recreate would wait for ever for a pod on a dead node.
  strategy: {type: RollingUpdate, rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}
  selector:
    matchLabels: {app: dmio-controller}
  template:
    metadata:
      labels: {app: dmio-controller}
    spec:
      serviceAccountName: dmio-controller
      priorityClassName: "system-cluster-critical"
      imagePullSecrets: []
      shareProcessNamespace: true # its first process reaps the servers
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534}
      nodeSelector: {}
      tolerations:
        - {key: node.kubernetes.io/unreachable, effect: NoExecute, tolerationSeconds: 10}
        - {key: node.kubernetes.io/not-ready, effect: NoExecute, tolerationSeconds: 10}
      containers:
        - name: driver
          image: dmio:0.7.0
          imagePullPolicy: IfNotPresent
          command:
            - dmio-csi
            - controller
            - --endpoint=/csi/csi.sock
            - --legs=dmio-legs.kube-system.svc:10809
            - --key=/key/key.psk
            - --rebuild-after=5m
            - --ignore=/ignore/volumes
            - --guard-port=9730
          env: [{name: DMIO_ROOT, value: /tmp}]
          livenessProbe: {exec: {command: [dmio-csi, probe, "--endpoint=/csi/csi.sock"]}, timeoutSeconds: 15}
          resources: {"requests":{"cpu":"10m","memory":"64Mi"}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: key, mountPath: /key}
            - {name: ignore, mountPath: /ignore}
            - {name: tmp, mountPath: /tmp}
        - name: provisioner
          image: sig-storage/csi-provisioner:v5.3.0
          imagePullPolicy: IfNotPresent
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=5m
            - --retry-interval-max=30s
            - --worker-threads=4
          resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /csi}]
        - name: resizer
          image: sig-storage/csi-resizer:v1.14.0
          imagePullPolicy: IfNotPresent
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=5m
            - --retry-interval-max=30s
            - --handle-volume-inuse-error=false
          resources: {"requests":{"cpu":"10m","memory":"32Mi"}}
          securityContext: {allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
          volumeMounts: [{name: socket, mountPath: /csi}]
      volumes:
        - {name: socket, emptyDir: {medium: Memory}}
        - {name: tmp, emptyDir: {medium: Memory}}
        - {name: key, secret: {secretName: dmio, defaultMode: 0440}}
        - {name: ignore, configMap: {name: dmio-ignore}}
---
# Source: dmio/templates/classes.yaml
apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.dmio}
spec:
  attachRequired: false # the leg servers keep two nodes apart
  fsGroupPolicy: File
