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

{{- /* For sh: the address of the node, as a URI has it. */}}
{{- define "dmio.host" -}}
case $IP in *:*) host=[$IP] ;; *) host=$IP ;; esac
{{- end }}

{{- /* YAML reads a bare off as false. */}}
{{- define "dmio.rebuildAfter" -}}
{{ .Values.rebuildAfter | default "off" }}
{{- end }}

{{- /* The option for the guards; empty if there are none. */}}
{{- define "dmio.guards" -}}
{{- if and .Values.guard.enabled (ne (include "dmio.rebuildAfter" .) "off") -}}
--guard-port={{ .Values.guard.port }}
{{- end }}
{{- end }}
