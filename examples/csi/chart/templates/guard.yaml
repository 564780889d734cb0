{{- if include "dmio.guards" . -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: dmio-guard, namespace: {{ .Release.Namespace }}}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: dmio-guard}
---
# The controller sets the replicas to the number of storage nodes.  At an upgrade, a Deployment would
# delete the guard of a node whose drain is waiting.
apiVersion: apps/v1
kind: ReplicaSet
metadata: {name: dmio-guard, namespace: {{ .Release.Namespace }}}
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
        csi.dmio/values: {{ toJson .Values | sha256sum | trunc 16 | quote }}
    spec:
      automountServiceAccountToken: false
      priorityClassName: {{ quote .Values.guard.priorityClassName }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      hostNetwork: true # other guards find it at the address of its leg server
      dnsPolicy: ClusterFirstWithHostNet
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, fsGroup: 65534}
      nodeSelector: {{ toJson .Values.legs.nodeSelector }}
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
        {{- range .Values.legs.tolerations }}
        {{- if and (has (.key | default "") (list "" "node.kubernetes.io/unschedulable")) (ne (.effect | default "") "NoExecute") }}
        {{- fail "legs.tolerations would let a guard return to a drained node; name the key of each taint of your storage nodes" }}
        {{- end }}
        - {{ toJson . }}
        {{- end }}
      terminationGracePeriodSeconds: 600 # for preStop
      containers:
        - name: guard
          image: {{ .Values.image }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command:
            - sh
            - -fc
            - |
              {{ include "dmio.host" . }}
              echo "--machine=nbds://$host:{{ .Values.legs.port }} {{ include "dmio.legs" . }} {{ include "dmio.guards" . }} --ignore=/ignore/volumes" > /dev/shm/options
              exec dmio-csi guard --key=/key/key.psk `cat /dev/shm/options`
          env:
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: DMIO_ROOT, value: /dev/shm} # 'kubectl drain' objects to an emptyDir
          ports: [{containerPort: {{ .Values.guard.port }}, hostPort: {{ .Values.guard.port }}}]
          readinessProbe:
            exec: {command: [dmio-csi, guard-ready]}
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 1
          # A drain waits for this too, so it catches a fault that the budget does not show yet.
          lifecycle:
            preStop:
              exec: {command: [sh, -fc, "dmio-csi guard-stop `cat /dev/shm/options` 2>&1 | tee /proc/1/fd/2"]}
          resources: {{ toJson .Values.guard.resources }}
          securityContext: {{ include "dmio.confined" . }}
          volumeMounts: [{name: key, mountPath: /key}, {name: ignore, mountPath: /ignore}]
      volumes:
        - {{ include "dmio.key" . }}
        - {name: ignore, configMap: {name: dmio-ignore}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: dmio-controller, namespace: {{ .Release.Namespace }}}
rules:
  - {apiGroups: [apps], resources: [daemonsets], resourceNames: [dmio-leg], verbs: [get]}
  - {apiGroups: [apps], resources: [replicasets/scale], resourceNames: [dmio-guard], verbs: [get, patch]}
  - {apiGroups: [apps], resources: [replicasets], resourceNames: [dmio-guard], verbs: [get]}
  - {apiGroups: [""], resources: [pods], verbs: [list, delete]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: dmio-controller, namespace: {{ .Release.Namespace }}}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: dmio-controller}
subjects: [{kind: ServiceAccount, name: dmio-controller, namespace: {{ .Release.Namespace }}}]
{{- end }}
