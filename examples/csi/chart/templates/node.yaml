{{- $kubelet := .Values.kubeletDirectory }}
{{- $endpoint := print $kubelet "/plugins/csi.dmio.sock" -}}
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: dmio-node, namespace: {{ .Release.Namespace }}}
spec:
  selector:
    matchLabels: {app: dmio-node}
  template:
    metadata:
      labels: {app: dmio-node}
    spec:
      automountServiceAccountToken: false
      priorityClassName: {{ quote .Values.node.priorityClassName }}
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.node.nodeSelector }}
      tolerations: {{ toJson .Values.node.tolerations }}
      containers:
        - name: driver
          image: {{ .Values.image }}
          imagePullPolicy: {{ $.Values.imagePullPolicy }}
          command:
            - dmio-csi
            - node
            - --node-id=$(NODE)
            - --endpoint={{ $endpoint }}
            - --registration={{ $kubelet }}/plugins_registry/csi.dmio.sock
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: DMIO_ROOT, value: /run/dmio-csi}
          livenessProbe: {{ include "dmio.probe" $endpoint }}
          resources: {{ toJson .Values.node.resources }}
          securityContext: {privileged: true}
          volumeMounts:
            - {name: kubelet, mountPath: {{ $kubelet }}, mountPropagation: Bidirectional}
            - {name: root, mountPath: /run/dmio-csi}
            - {name: dev, mountPath: /dev}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: kubelet, hostPath: {path: {{ $kubelet }}, type: Directory}}
        - {name: root, hostPath: {path: /run/dmio-csi, type: DirectoryOrCreate}}
        - {name: dev, hostPath: {path: /dev}}
        - {name: tmp, emptyDir: {}}
