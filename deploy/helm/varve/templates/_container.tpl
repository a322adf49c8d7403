{{/* What all pods have in common. */}}
{{- define "varve.pod" -}}
# A service named varve would add variables that look like settings.
enableServiceLinks: false
securityContext: {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- with .Values.priorityClassName }}
priorityClassName: {{ quote . }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end -}}

{{/* A pod's annotations. The cluster autoscaler evicts a pod with an emptyDir only with this one. The argument is (list GIVEN VOLUME). */}}
{{- define "varve.podAnnotations" -}}
{{ merge (dict) (index . 0 | default dict) (dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" (index . 1)) | toYaml }}
{{- end -}}

{{/* The brokers' affinity. A given podAntiAffinity replaces the preference for different nodes, but not nodes.strict. */}}
{{- define "varve.affinity" -}}
{{- $affinity := deepCopy (.Values.affinity | default dict) -}}
{{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "varve.selector" . | fromYaml)) -}}
{{- $rules := dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $apart)) -}}
{{- if hasKey $affinity "podAntiAffinity" -}}
{{- $rules = $affinity.podAntiAffinity | default dict -}}
{{- end -}}
{{- if (.Values.nodes).strict -}}
{{- $required := "requiredDuringSchedulingIgnoredDuringExecution" -}}
{{- $_ := set $rules $required (append (get $rules $required | default list) $apart) -}}
{{- end -}}
{{ set $affinity "podAntiAffinity" $rules | toYaml }}
{{- end -}}

{{/* What all containers have in common. */}}
{{- define "varve.container" -}}
image: "{{ .Values.image.repository }}{{ with .Values.image.digest }}@{{ . }}{{ else }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ end }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
{{- end -}}

{{- define "varve.nodeId" -}}
- name: VARVE_NODE_ID
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['apps.kubernetes.io/pod-index']
{{- end -}}

{{- define "varve.environment" -}}
{{ include "varve.nodeId" . }}
{{- if eq (include "varve.rackFrom" .) "podLabel" }}
- name: VARVE_RACK
  valueFrom:
    fieldRef:
      fieldPath: metadata.labels['{{ .Values.zones.label }}']
{{- end }}
- name: VARVE_MACHINE
  valueFrom:
    fieldRef:
      fieldPath: spec.nodeName
- {name: VARVE_CONFIG, value: "/etc/varve/config/broker-$(VARVE_NODE_ID).yaml"}
# The root of a volume may hold lost+found.
- {name: VARVE_DATA_DIR, value: /var/lib/varve/data}
- {name: VARVE_GRPC_ADDRESS, value: "{{ .Values.listenHost }}:9640"}
- {name: VARVE_PEER_ADDRESS, value: "{{ .Values.listenHost }}:9641"}
- {name: VARVE_HTTP_ADDRESS, value: "{{ .Values.listenHost }}:9644"}
- {name: VARVE_KAFKA_ADDRESS, value: "{{ .Values.listenHost }}:9092"}
- {name: VARVE_AMQP_ADDRESS, value: "{{ .Values.listenHost }}:5672"}
- {name: VARVE_PEER_ADVERTISE, value: "{{ include "varve.name" . }}-$(VARVE_NODE_ID).{{ include "varve.podDomain" . }}:9641"}
- {name: VARVE_BOOTSTRAP_NODES, value: {{ include "varve.bootstrapNodes" . | quote }}}
{{- if .Values.peerSecret }}
- {name: VARVE_PEER_SECRET_FILE, value: /etc/varve/peer/secret}
{{- end }}
{{- /* An older image ignores an unknown variable, but refuses an unknown key in its file. */}}
{{- if (.Values.upgrade).hold }}
- {name: VARVE_UPGRADE_HOLD, value: "true"}
{{- end }}
{{- /* The broker reads a limit in another notation, or below 256Mi, from its cgroup. */}}
{{- $memory := ((.Values.resources).limits).memory | default "" | toString }}
{{- $settings := .Values.settings | default dict }}
{{- $valid := or (regexMatch "^[1-9][0-9]*Gi$" $memory) (and (hasSuffix "Mi" $memory) (ge (trimSuffix "Mi" $memory | atoi) 256)) }}
{{- if and $valid (not (hasKey $settings "memory.limit")) (not (hasKey $settings "memory")) }}
- {name: VARVE_MEMORY_LIMIT, value: {{ $memory | quote }}}
{{- end }}
{{- if .Values.tls.secretName }}
- {name: VARVE_TLS_CERT, value: /etc/varve/tls/tls.crt}
- {name: VARVE_TLS_KEY, value: /etc/varve/tls/tls.key}
- {name: VARVE_TLS_CA, value: /etc/varve/tls/ca.crt}
{{- end }}
{{- if include "varve.adminSecret" . }}
- {name: VARVE_SECURITY_AUTHENTICATION, value: {{ empty .Values.auth.allowAnonymous | ternary "required" "optional" }}}
- {name: VARVE_SECURITY_ADMIN_PASSWORD_FILE, value: /etc/varve/admin/password}
{{- end }}
{{- if .Values.auth.allowAnonymous }}
- {name: VARVE_SECURITY_ALLOW_ANONYMOUS, value: "true"}
{{- end }}
{{- range $key, $value := .Values.auth.oidc }}
{{- if and $value (eq $key "caSecret") }}
- {name: VARVE_SECURITY_OIDC_CA, value: /etc/varve/oidc/ca.crt}
{{- else if $value }}
- {name: VARVE_SECURITY_OIDC_{{ snakecase $key | upper }}, value: {{ quote $value }}}
{{- end }}
{{- end }}
{{- range $key, $value := .Values.objectStore }}
{{- if and $value (eq $key "credentialsSecret") }}
- {name: VARVE_OBJECT_STORE_CREDENTIALS_FILE, value: /etc/varve/store-credentials/credentials}
{{- else if and $value (eq $key "caSecret") }}
- {name: VARVE_OBJECT_STORE_CA, value: /etc/varve/store-ca/ca.crt}
{{- else if $value }}
- {name: VARVE_OBJECT_STORE_{{ upper $key }}, value: {{ quote $value }}}
{{- end }}
{{- end }}
{{- range $key, $value := .Values.restore }}
{{- if eq $key "offsetGap" }}
{{- if ne (toString $value) "" }}
- {name: VARVE_RESTORE_OFFSET_GAP, value: {{ ternary $value (int64 $value) (kindIs "string" $value) | quote }}}
{{- end }}
{{- else if $value }}
- {name: VARVE_RESTORE_{{ upper $key }}, value: {{ quote $value }}}
{{- end }}
{{- end }}
# The command line reads the rest, in 'kubectl exec'.
- {name: VARVE_SERVER, value: "{{ include "varve.name" . }}-$(VARVE_NODE_ID).{{ include "varve.podDomain" . }}:9640"}
{{- if .Values.auth.adminPasswordSecret }}
- {name: VARVE_USER, value: admin}
- {name: VARVE_PASSWORD_FILE, value: /etc/varve/admin/password}
{{- end }}
{{- end -}}
