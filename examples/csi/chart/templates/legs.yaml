{{- range (lookup "v1" "Service" .Release.Namespace "dmio-legs" | dig "spec" "ports" list) }}
{{- if and (eq .name "nbd") (ne (int .port) (int $.Values.legs.port)) }}
{{- fail "running volumes cannot follow a change of legs.port; end their pods, and uninstall first" }}
{{- end }}
{{- end -}}
# Its name has the addresses of all leg servers.
apiVersion: v1
kind: Service
metadata: {name: dmio-legs, namespace: {{ .Release.Namespace }}}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: dmio-leg}
  ports:
    - {name: nbd, port: {{ .Values.legs.port }}}
    - {name: metrics, port: {{ .Values.legs.metricsPort }}}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dmio-leg, namespace: {{ .Release.Namespace }}}
spec:
  selector:
    matchLabels: {app: dmio-leg}
  updateStrategy: {type: RollingUpdate, rollingUpdate: {maxUnavailable: 1}}
  template:
    metadata:
      labels: {app: dmio-leg}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "{{ .Values.legs.metricsPort }}"}
    spec:
      automountServiceAccountToken: false
      priorityClassName: {{ quote .Values.legs.priorityClassName }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      hostNetwork: true # so a leg server keeps its address
      dnsPolicy: ClusterFirstWithHostNet
      nodeSelector: {{ toJson .Values.legs.nodeSelector }}
      tolerations: {{ toJson .Values.legs.tolerations }}
      terminationGracePeriodSeconds: 600 # for preStop
      {{- if .Values.legs.zoneLabel }}
      serviceAccountName: dmio-zone
      initContainers:
        - name: zone
          image: {{ .Values.image }}
          imagePullPolicy: {{ .Values.imagePullPolicy }}
          command: [sh, -c, "dmio-csi zone --node-id=$NODE --zone-label={{ .Values.legs.zoneLabel }} > /tmp/zone"]
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: DMIO_ROOT, value: /dev/dmio} # no other container sees this
          resources: {{ toJson .Values.legs.resources }}
          securityContext: {{ include "dmio.confined" . }}
          volumeMounts:
            - {name: account, mountPath: /var/run/secrets/kubernetes.io/serviceaccount}
            - {name: tmp, mountPath: /tmp}
      {{- end }}
      containers:
        - name: leg
          image: {{ .Values.image }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          command:
            - sh
            - -c
            - |
              {{ include "dmio.host" . }}
              echo "--machine=nbds://$host:{{ .Values.legs.port }} {{ include "dmio.legs" . }} {{ include "dmio.guards" . }} --ignore=/ignore/volumes" > /tmp/options
              [ ! -e /tmp/zone ] || read -r zone < /tmp/zone
              {{- range $node, $zone := .Values.legs.zones }}
              [ "$NODE" != {{ $node }} ] || zone={{ $zone }}
              {{- end }}
              {{- if eq .Values.legs.keepFree "auto" }}
              # kubelet keeps the second file in its own directory.
              [ "`stat -c %d /data`" = "`stat -c %d /dev/termination-log`" ] && free=12% || free=0%
              {{- else }}
              free={{ .Values.legs.keepFree }}
              {{- end }}
              exec dmio-csi leg --key=/key/key.psk -- \
                nbdkit -f -i "$IP" -p {{ .Values.legs.port }} --tls=require --tls-psk=/tmp/etc/dmio/key.psk \
                dmio-leg dir=/data "metrics=$host:{{ .Values.legs.metricsPort }}" keep-free=$free ${zone:+zone=$zone}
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
          resources: {{ toJson .Values.legs.resources }}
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
        - {name: data, hostPath: {path: {{ quote .Values.legs.directory }}, type: DirectoryOrCreate}}
        - {{ include "dmio.key" . }}
        - {name: ignore, configMap: {name: dmio-ignore}}
        - {name: tmp, emptyDir: {medium: Memory}}
{{- if .Values.legs.zoneLabel }}
        - name: account
          projected:
            sources:
              - serviceAccountToken: {path: token}
              - configMap: {name: kube-root-ca.crt}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: dmio-zone, namespace: {{ .Release.Namespace }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: dmio-zone}
rules: [{apiGroups: [""], resources: [nodes], verbs: [get]}]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: dmio-zone}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: dmio-zone}
subjects: [{kind: ServiceAccount, name: dmio-zone, namespace: {{ .Release.Namespace }}}]
{{- end }}
