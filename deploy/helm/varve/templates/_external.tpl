{{/* The settings for external.tls and external.auth; empty if the external listeners are like the main ones.
     They go into the configuration file, so that an older image refuses to start rather than leave the listeners open. */}}
{{- define "varve.externalSecurity" -}}
{{- $tls := .Values.external.tls | default dict -}}
{{- $auth := .Values.external.auth | default dict -}}
{{- if $tls.secretName }}
external.tls.cert: /etc/varve/external-tls/tls.crt
external.tls.key: /etc/varve/external-tls/tls.key
{{- end }}
{{- if $tls.clientCaSecret }}
external.tls.ca: /etc/varve/external-ca/ca.crt
{{- end }}
{{- with $tls.clientCertificates }}
external.tls.client_certificates: {{ . }}
{{- end }}
{{- with $tls.userRules }}
external.tls.user_rules: {{ toJson . }}
{{- end }}
{{- if $tls.allowPlaintext }}
external.tls.mode: allowed
{{- end }}
{{- if $auth.adminPasswordSecret }}
external.authentication: {{ empty $auth.allowAnonymous | ternary "required" "optional" }}
{{- end }}
{{- end -}}

{{/* The secret with the first password of admin; empty if there are no logins on either side. */}}
{{- define "varve.adminSecret" -}}
{{ .Values.auth.adminPasswordSecret | default (.Values.external.auth).adminPasswordSecret | default "" }}
{{- end -}}

{{- define "varve.checkExternalSecurity" -}}
{{- $tls := .Values.external.tls | default dict -}}
{{- $auth := .Values.external.auth | default dict -}}
{{- $insideTls := .Values.tls.secretName -}}
{{- $exposed := ne .Values.external.type "none" -}}
{{- if and (or (include "varve.externalSecurity" .) $auth.allowAnonymous) (not $exposed) -}}
{{- fail "external.tls and external.auth need external.type LoadBalancer or NodePort" -}}
{{- end -}}
{{- if and (include "varve.externalSecurity" .) (not (or $tls.secretName $insideTls)) -}}
{{- fail "external.tls and external.auth need external.tls.secretName or tls.secretName" -}}
{{- end -}}
{{- if and $exposed .Values.auth.allowAnonymous (not (or $auth.adminPasswordSecret $auth.allowAnonymous)) -}}
{{- fail "external.type would open brokers that need no login to the outside; set external.auth.adminPasswordSecret and external.tls.secretName, or accept that with external.auth.allowAnonymous=true" -}}
{{- end -}}
{{- if and (not .Values.auth.allowAnonymous) (or $auth.adminPasswordSecret $auth.allowAnonymous) -}}
{{- fail "auth.adminPasswordSecret already requires logins on every listener; remove external.auth" -}}
{{- end -}}
{{- if and $auth.adminPasswordSecret (ne $auth.adminPasswordSecret (include "varve.adminSecret" .)) -}}
{{- fail "auth.adminPasswordSecret and external.auth.adminPasswordSecret must name the same secret, because there is only one user admin" -}}
{{- end -}}
{{- if and $tls.allowPlaintext (eq (include "varve.tlsMode" .) "required") -}}
{{- fail "external.tls.allowPlaintext would make the external listeners weaker than the main ones, which require TLS" -}}
{{- end -}}
{{- if and (or $tls.userRules (has $tls.clientCertificates (list "optional" "required"))) (not (or $tls.clientCaSecret $insideTls)) -}}
{{- fail "external.tls.clientCertificates and external.tls.userRules need external.tls.clientCaSecret" -}}
{{- end -}}
{{- end -}}
