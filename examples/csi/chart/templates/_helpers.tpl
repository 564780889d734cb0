{{- define "dmio.legs" -}}
--legs=dmio-legs.{{ .Release.Namespace }}.svc:{{ .Values.legs.port }}
{{- end }}

{{- define "dmio.key" -}}
{name: key, secret: {secretName: {{ .Values.secret }}, defaultMode: 0440}}
{{- end }}

{{- define "dmio.confined" -}}
{allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: {drop: [ALL]}}
{{- end }}

{{- define "dmio.probe" -}}
{exec: {command: [dmio-csi, probe, "--endpoint={{ . }}"]}, timeoutSeconds: 15}
{{- end }}
