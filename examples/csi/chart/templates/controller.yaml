apiVersion: apps/v1
kind: Deployment
metadata: {name: dmio-controller, namespace: {{ .Release.Namespace }}}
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
      priorityClassName: {{ quote .Values.controller.priorityClassName }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      shareProcessNamespace: true # its first process reaps the servers
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534}
      nodeSelector: {{ toJson .Values.controller.nodeSelector }}
      tolerations:
        - {key: node.kubernetes.io/unreachable, effect: NoExecute, tolerationSeconds: 10}
        - {key: node.kubernetes.io/not-ready, effect: NoExecute, tolerationSeconds: 10}
        {{- range .Values.controller.tolerations }}
        - {{ toJson . }}
        {{- end }}
      containers:
        - name: driver
          image: {{ .Values.image }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          command:
            - dmio-csi
            - controller
            - --endpoint=/csi/csi.sock
            - {{ include "dmio.legs" . }}
            - --key=/key/key.psk
            - --rebuild-after={{ include "dmio.rebuildAfter" . }}
            - --ignore=/ignore/volumes
            {{- with include "dmio.guards" . }}
            - {{ . }}
            {{- end }}
          env: [{name: DMIO_ROOT, value: /tmp}]
          livenessProbe: {{ include "dmio.probe" "/csi/csi.sock" }}
          resources: {{ toJson .Values.controller.resources }}
          securityContext: {{ include "dmio.confined" . }}
          volumeMounts:
            - {name: socket, mountPath: /csi}
            - {name: key, mountPath: /key}
            - {name: ignore, mountPath: /ignore}
            - {name: tmp, mountPath: /tmp}
        {{- range compact (list "provisioner" "resizer" (ternary "snapshotter" "" .Values.snapshots)) }}
        - name: {{ . }}
          image: {{ $.Values.sidecars.repository }}/csi-{{ . }}:{{ index $.Values.sidecars . }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          args:
            - --csi-address=/csi/csi.sock
            - --timeout=5m
            - --retry-interval-max=30s
            {{- if eq . "provisioner" }}
            - --worker-threads=4
            {{- else if eq . "resizer" }}
            - --handle-volume-inuse-error=false
            {{- end }}
          resources: {{ toJson $.Values.sidecars.resources }}
          securityContext: {{ include "dmio.confined" $ }}
          volumeMounts: [{name: socket, mountPath: /csi}]
        {{- end }}
      volumes:
        - {name: socket, emptyDir: {medium: Memory}}
        - {name: tmp, emptyDir: {medium: Memory}}
        - {{ include "dmio.key" . }}
        - {name: ignore, configMap: {name: dmio-ignore}}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: dmio-controller, namespace: {{ .Release.Namespace }}}
---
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
  {{- if .Values.snapshots }}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotclasses], verbs: [get, list, watch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshots], verbs: [get, list, watch, update]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents], verbs: [get, list, watch, update, patch]}
  - {apiGroups: [snapshot.storage.k8s.io], resources: [volumesnapshotcontents/status], verbs: [update, patch]}
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: dmio-controller}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: dmio-controller}
subjects: [{kind: ServiceAccount, name: dmio-controller, namespace: {{ .Release.Namespace }}}]
