{{/* The configuration file of a broker. The argument is (list $ ID). */}}
{{- define "varve.settingsFile" -}}
{{- $root := index . 0 -}}
{{- $id := index . 1 -}}
advertise: "{{ include "varve.podHost" . }}:9640"
kafka.advertise: "{{ include "varve.podHost" . }}:9092"
{{- if ne $root.Values.external.type "none" }}
{{- range $listener, $port := include "varve.externalListeners" $root | fromYaml }}
external.{{ $listener }}.address: "{{ $root.Values.listenHost }}:{{ $port }}"
external.{{ $listener }}.advertise: "{{ include "varve.externalHost" (list $root $id) }}:{{ include "varve.externalPort" (list $root $id $listener) }}"
{{- end }}
{{- end }}
{{- with include "varve.externalSecurity" $root }}
{{ trim . }}
{{- end }}
{{- /* Without this key, the upgrade from 0.7.0 would give ANONYMOUS nearly every right. */}}
{{- if eq (toString $root.Values.auth.anonymousRights) "acls" }}
security.anonymous_rights: acls
{{- end }}
{{- with $root.Values.settings }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{/* The checksum changes with the file of any broker, but not with the number of brokers. */}}
{{- define "varve.settingsChecksum" -}}
{{ list (include "varve.settingsFile" (list . 1)) .Values.external.hosts | toJson | sha256sum }}
{{- end -}}

{{/* The secrets of a broker, by their directory in /etc/varve. */}}
{{- define "varve.secrets" -}}
{{- range $volume, $secret := dict
  "tls" .Values.tls.secretName
  "admin" (include "varve.adminSecret" .)
  "peer" .Values.peerSecret
  "oidc" (.Values.auth.oidc).caSecret
  "store-credentials" (.Values.objectStore).credentialsSecret
  "store-ca" (.Values.objectStore).caSecret
  "external-tls" (.Values.external.tls).secretName
  "external-ca" (.Values.external.tls).clientCaSecret }}
{{- if $secret }}
{{ $volume }}: {{ quote $secret }}
{{- end }}
{{- end }}
{{- end -}}

{{/* The setting tls.mode, or none without TLS. */}}
{{- define "varve.tlsMode" -}}
{{- $settings := .Values.settings | default dict -}}
{{ empty .Values.tls.secretName | ternary "none" (get $settings "tls.mode" | default ($settings.tls).mode | default "required") }}
{{- end -}}

{{/* The same, but empty if a variable may override it. */}}
{{- define "varve.knownTlsMode" -}}
{{ if not (or .Values.extraEnvFrom (contains "VARVE_TLS_" (toJson .Values.extraEnv))) }}{{ include "varve.tlsMode" . }}{{ end }}
{{- end -}}
