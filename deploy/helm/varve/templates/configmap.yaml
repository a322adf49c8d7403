{{- include "varve.checkValues" . -}}
# A configuration file for each broker, which its pod copies once. The StatefulSet has the settings that all brokers share.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "varve.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
data:
  {{- range $index := until (int .Values.replicas) }}
  {{- $id := add1 $index }}
  broker-{{ $id }}.yaml: |
    {{- include "varve.settingsFile" (list $ $id) | nindent 4 }}
    # checksum {{ include "varve.settingsChecksum" $ }}
  {{- end }}
  {{- range .Values.pauseAtStart }}
  pause-{{ . }}: ""
  {{- end }}
  add-rack.sh: | {{- .Files.Get "files/add-rack.sh" | trim | nindent 4 }}
