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
  broker-{{ $id }}.yaml: |
    advertise: "{{ include "varve.podHost" (list $ $id) }}:9640"
    kafka.advertise: "{{ include "varve.podHost" (list $ $id) }}:9092"
    {{- if ne $.Values.external.type "none" }}
    {{- range $listener, $port := include "varve.externalListeners" $ | fromYaml }}
    external.{{ $listener }}.address: "{{ $.Values.listenHost }}:{{ $port }}"
    external.{{ $listener }}.advertise: "{{ include "varve.externalHost" (list $ $id) }}:{{ include "varve.externalPort" (list $ $id $listener) }}"
    {{- end }}
    {{- end }}
    {{- with include "varve.externalSecurity" $ }}
    {{- trim . | nindent 4 }}
    {{- end }}
    {{- with $.Values.settings }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
  {{- end }}
  {{- if eq (include "varve.rackFrom" .) "node" }}
  add-rack.sh: | {{- .Files.Get "files/add-rack.sh" | nindent 4 }}
  {{- end }}
