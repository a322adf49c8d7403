{{/* Refuses values with which the brokers would not start, or would not do what the values say. */}}
{{- define "varve.checkValues" -}}
{{- $auth := .Values.auth -}}
{{- if not (or $auth.adminPasswordSecret $auth.allowAnonymous) -}}
{{- fail "set auth.adminPasswordSecret and tls.secretName, or accept with auth.allowAnonymous=true that anyone who reaches a broker can read, write and delete everything" -}}
{{- end -}}
{{- if and $auth.adminPasswordSecret (not .Values.tls.secretName) -}}
{{- fail "auth.adminPasswordSecret needs tls.secretName, because brokers identify each other by their certificates" -}}
{{- end -}}
{{- if and (eq (toString $auth.anonymousRights) "acls") (not (include "varve.adminSecret" .)) -}}
{{- fail "auth.anonymousRights=acls needs auth.adminPasswordSecret or external.auth.adminPasswordSecret, or nobody could administer the cluster" -}}
{{- end -}}
{{- $oidc := $auth.oidc | default dict -}}
{{- if and (compact (values $oidc)) (not (and $oidc.issuer $oidc.audience (include "varve.adminSecret" .))) -}}
{{- fail "auth.oidc needs an issuer, an audience, and auth.adminPasswordSecret or external.auth.adminPasswordSecret" -}}
{{- end -}}
{{- if and (not $auth.allowAnonymous) .Values.serviceMonitor.enabled (not .Values.serviceMonitor.loginSecret) -}}
{{- fail "logins are required, so the ServiceMonitor needs serviceMonitor.loginSecret" -}}
{{- end -}}

{{- if and .Values.image.tag .Values.image.digest -}}
{{- fail "set either image.tag or image.digest, because Kubernetes ignores a tag beside a digest" -}}
{{- end -}}

{{- $policy := .Values.networkPolicy | default dict -}}
{{- if and $policy.enabled (not $policy.clients) -}}
{{- fail "networkPolicy.enabled needs networkPolicy.clients; set networkPolicy.clients=all to open the client ports to everyone, even where another policy has closed them, or networkPolicy.clients=none if your own policies admit the clients, or networkPolicy.enabled=false to have no policy for the peer port" -}}
{{- end -}}
{{- if and $policy.clients (not $policy.enabled) -}}
{{- fail "networkPolicy.clients needs networkPolicy.enabled; set networkPolicy.enabled=true, or clear networkPolicy.clients" -}}
{{- end -}}

{{- range .Values.pauseAtStart -}}
{{- if gt (int .) (int $.Values.replicas) -}}
{{- fail (printf "pauseAtStart names broker %d, but the release has %d brokers" (int .) (int $.Values.replicas)) -}}
{{- end -}}
{{- end -}}

{{- $external := .Values.external -}}
{{- if ne $external.type "none" -}}
{{- if eq (empty $external.domain) (empty $external.hosts) -}}
{{- fail "external.type needs either external.domain or external.hosts" -}}
{{- end -}}
{{- $shared := and (eq $external.type "NodePort") (eq (len $external.hosts) 1) -}}
{{- if and $external.hosts (not $shared) (lt (len $external.hosts) (int .Values.replicas)) -}}
{{- fail (printf "external.hosts needs a host for each of the %d brokers" (int .Values.replicas)) -}}
{{- end -}}
{{- if and (eq $external.type "LoadBalancer") (ne (len $external.hosts) (len (uniq $external.hosts))) -}}
{{- fail "external.hosts names a host twice, but each broker needs a load balancer of its own" -}}
{{- end -}}
{{- else if or $external.domain $external.hosts -}}
{{- fail "external.domain and external.hosts need external.type LoadBalancer or NodePort" -}}
{{- end -}}
{{- include "varve.checkExternalSecurity" . -}}

{{- $variables := include "varve.environment" . -}}
{{- range .Values.extraEnv -}}
{{- if regexMatch (printf "name: %s[,\\n]" (regexQuoteMeta .name)) $variables -}}
{{- fail (printf "the chart sets %s itself; remove it from extraEnv" .name) -}}
{{- end -}}
{{- end -}}
{{- range $label := list "app.kubernetes.io/name" "app.kubernetes.io/instance" -}}
{{- if hasKey ($.Values.podLabels | default dict) $label -}}
{{- fail (printf "the chart sets %s itself; remove it from podLabels" $label) -}}
{{- end -}}
{{- end -}}
{{- if regexMatch "^file://+var/lib/varve(/|$)" (toString (.Values.objectStore).url) -}}
{{- fail "objectStore.url is on the broker's own volume, so the backup would be lost with the data; use another path" -}}
{{- end -}}
{{- range $url := list (.Values.objectStore).url (.Values.restore).url -}}
{{- if and (hasPrefix "file://" (toString $url)) (empty $.Values.extraVolumeMounts) -}}
{{- fail (printf "%s needs a volume that all brokers share; add it to extraVolumes and extraVolumeMounts" $url) -}}
{{- end -}}
{{- end -}}

{{- $own := list "data_dir" "node_id" "advertise" "grpc.address" "http.address" "kafka.address" "kafka.advertise" "amqp.address" "peer.address" "peer.advertise" "peer.secret_file" "bootstrap.nodes" "security.authentication" "security.admin_password_file" "security.allow_anonymous" "security.anonymous_rights" "tls.cert" "tls.key" "tls.ca" "rack" "machine" -}}
{{- range $key, $value := .Values.settings -}}
{{- $keys := list $key -}}
{{- if kindIs "map" $value -}}
{{- range $inner, $_ := $value -}}{{- $keys = append $keys (printf "%s.%s" $key $inner) -}}{{- end -}}
{{- end -}}
{{- range $keys -}}
{{- if and (eq . "upgrade.hold") ($.Values.upgrade).hold -}}{{- fail "settings.upgrade.hold has no effect; use the value upgrade.hold" -}}{{- end -}}
{{- if or (has . $own) (hasPrefix "external." .) -}}{{- fail (printf "the chart sets %s itself; remove it from settings" .) -}}{{- end -}}
{{- end -}}
{{- end -}}
{{- end -}}
