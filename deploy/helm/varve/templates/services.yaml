{{- include "varve.checkValues" . -}}
{{- $name := include "varve.name" . -}}
{{- $ports := include "varve.clientPorts" . | fromYaml -}}
{{- /* A service mesh takes a port named grpc or http for plaintext, unless appProtocol says otherwise. */ -}}
{{- $opaque := empty .Values.tls.secretName | ternary "" ", appProtocol: tcp" -}}
# Clients in Kubernetes connect here first, and then to the addresses that the brokers advertise.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
spec:
  selector: {{- include "varve.selector" . | nindent 4 }}
  ports:
    {{- range $listener, $port := $ports }}
    - {name: {{ $listener }}, port: {{ $port }}, targetPort: {{ $listener }}{{ $opaque }}}
    {{- end }}
    - {name: http, port: 9644, targetPort: http{{ $opaque }}}
---
# It gives each pod a name. Brokers must find each other before any of them can be ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-brokers
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
    app.kubernetes.io/component: brokers
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "varve.selector" . | nindent 4 }}
  ports:
    {{- range $listener, $port := $ports }}
    - {name: {{ $listener }}, port: {{ $port }}, targetPort: {{ $listener }}{{ $opaque }}}
    {{- end }}
    - {name: peer, port: 9641, targetPort: peer{{ $opaque }}}
    - {name: http, port: 9644, targetPort: http{{ $opaque }}}
{{- $external := .Values.external }}
{{- if ne $external.type "none" }}
{{- $externalListeners := include "varve.externalListeners" . | fromYaml }}
{{- /* AMQP has only its main listener, which would be a way around the rules of the external ones. */}}
{{- if include "varve.externalSecurity" . }}
{{- $ports = omit $ports "amqp" }}
{{- end }}
{{- range $index := until (int .Values.replicas) }}
{{- $id := add1 $index }}
{{- $annotations := deepCopy $external.annotations }}
{{- if $external.domain }}
{{- $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (include "varve.externalHost" (list $ $id)) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $id }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "varve.labels" $ | nindent 4 }}
  annotations: {{- toYaml $annotations | nindent 4 }}
spec:
  type: {{ $external.type }}
  {{- if and (eq $external.type "LoadBalancer") $external.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson $external.sourceRanges }}
  {{- end }}
  publishNotReadyAddresses: true
  selector: {{- include "varve.selector" $ | nindent 4 }}
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $id }}
  ports:
    {{- range $listener, $port := $ports }}
    - name: {{ $listener }}
      port: {{ $port }}
      targetPort: {{ hasKey $externalListeners $listener | ternary "external-" "" }}{{ $listener }}
      {{- if or $opaque ($external.tls).secretName }}
      appProtocol: tcp
      {{- end }}
      {{- if eq $external.type "NodePort" }}
      nodePort: {{ include "varve.externalPort" (list $ $id $listener) }}
      {{- end }}
    {{- end }}
{{- end }}
{{- end }}
