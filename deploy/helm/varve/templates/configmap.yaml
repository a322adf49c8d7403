{{- include "varve.checkValues" . -}}
# A configuration file for each broker. The StatefulSet has the settings that all brokers share.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "varve.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
data:
  {{- range $index := until (int .Values.replicas) }}
  {{- $id := add1 $index }}
  {{- $host := include "varve.advertisedHost" (list $ $id) }}
  broker-{{ $id }}.yaml: |
    advertise: "{{ $host }}:{{ include "varve.advertisedPort" (list $ $id "grpc") }}"
    kafka.advertise: "{{ $host }}:{{ include "varve.advertisedPort" (list $ $id "kafka") }}"
    {{- with $.Values.settings }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
  {{- if eq (include "varve.rackFrom" .) "node" }}
  add-rack.sh: | {{- .Files.Get "files/add-rack.sh" | nindent 4 }}
  {{- end }}
