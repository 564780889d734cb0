# The servers and devices of a node live in this pod, so an upgrade leaves it alone.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dmio-agent, namespace: {{ .Release.Namespace }}}
spec:
  selector:
    matchLabels: {app: dmio-agent}
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {app: dmio-agent}
      annotations: {prometheus.io/scrape: "true", prometheus.io/port: "{{ .Values.agent.metricsPort }}"}
    spec:
      automountServiceAccountToken: false
      priorityClassName: {{ quote .Values.agent.priorityClassName }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      hostNetwork: true # the kernel's NBD client is only in the first network namespace
      dnsPolicy: ClusterFirstWithHostNet
      shareProcessNamespace: true # its first process reaps the servers
      nodeSelector: {{ toJson .Values.node.nodeSelector }}
      tolerations: {{ toJson .Values.node.tolerations }}
      terminationGracePeriodSeconds: 86400 # it ends when no volume is staged
      containers:
        - name: agent
          image: {{ .Values.image }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          command: [dmio-csi, agent, "{{ include "dmio.legs" . }}", --key=/key/key.psk]
          env: [{name: DMIO_ROOT, value: /run/dmio-csi}]
          readinessProbe: {{ include "dmio.probe" "/run/dmio-csi/agent.sock" }}
          resources: {{ toJson .Values.agent.resources }}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: root, mountPath: /run/dmio-csi}
            - {name: dev, mountPath: /dev}
            - {name: modules, mountPath: /lib/modules, readOnly: true}
            - {name: key, mountPath: /key}
        - name: metrics
          image: {{ .Values.image }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          command:
            - sh
            - -fc
            - |
              case $IP in *:*) any=[::] ;; *) any=0.0.0.0 ;; esac
              exec dmioctl metrics "--listen=$any:{{ .Values.agent.metricsPort }}"
          env:
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.hostIP}}}
            - {name: DMIO_ROOT, value: /run/dmio-csi}
          resources: {{ toJson .Values.agent.metricsResources }}
          securityContext: {{ include "dmio.confined" . }}
          volumeMounts:
            - {name: root, mountPath: /run/dmio-csi, readOnly: true}
      volumes:
        - {name: root, hostPath: {path: /run/dmio-csi, type: DirectoryOrCreate}}
        - {name: dev, hostPath: {path: /dev}}
        - {name: modules, hostPath: {path: /lib/modules}}
        - {{ include "dmio.key" . }}
