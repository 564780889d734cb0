apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata: {name: csi.dmio}
spec:
  attachRequired: false # the leg servers keep two nodes apart
  fsGroupPolicy: File
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: {{ .Values.storageClass.name }}}
provisioner: csi.dmio
allowVolumeExpansion: true
reclaimPolicy: {{ .Values.storageClass.reclaimPolicy }}
parameters:
  {{- range $key, $value := .Values.storageClass.parameters }}
  {{ $key }}: {{ quote $value }}
  {{- end }}
{{- if .Values.snapshots }}
---
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata: {name: {{ .Values.storageClass.name }}}
driver: csi.dmio
deletionPolicy: Delete
{{- end }}
---
# Guards, leg servers and the controller follow this without a restart.
apiVersion: v1
kind: ConfigMap
metadata: {name: dmio-ignore, namespace: {{ .Release.Namespace }}}
data:
  volumes: "{{ join " " .Values.guard.ignore }}{{ if .Values.guard.ignoreSingleCopies }} copies=1{{ end }}"
