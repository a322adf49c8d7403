{{/* The name of the StatefulSet and the clients' service. It leaves room for the suffixes that Kubernetes adds. */}}
{{- define "varve.name" -}}
{{- $name := .Values.fullnameOverride | default (contains "varve" .Release.Name | ternary .Release.Name (printf "%s-varve" .Release.Name)) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,49}$" $name) -}}
{{- fail (printf "the release or fullnameOverride gives the name %s, which must begin with a letter, have no dot, and have at most 50 characters" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "varve.selector" -}}
app.kubernetes.io/name: varve
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* The services and the disruption budget must not select the rollout pod. */}}
{{- define "varve.rolloutSelector" -}}
app.kubernetes.io/name: varve-rollout
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Each change of the release gets a new rollout pod, which acts only while the StatefulSet has the same checksum. */}}
{{- define "varve.releaseChecksum" -}}
{{ list .Values .Chart.Version .Chart.AppVersion (.Files.Glob "files/*").AsConfig | toJson | sha256sum }}
{{- end -}}

{{- define "varve.labels" -}}
{{ include "varve.selector" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{- define "varve.serviceHost" -}}
{{ include "varve.name" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* The domain in which each pod has a name that outlasts its IP address. */}}
{{- define "varve.podDomain" -}}
{{ include "varve.name" . }}-brokers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end -}}

{{/* Only the first three brokers are listed, so that adding more restarts none. */}}
{{- define "varve.bootstrapNodes" -}}
{{- $nodes := list -}}
{{- range $index := until (int (min 3 .Values.replicas)) -}}
{{- $id := add1 $index -}}
{{- $nodes = append $nodes (printf "%d@%s-%d.%s:9641" $id (include "varve.name" $) $id (include "varve.podDomain" $)) -}}
{{- end -}}
{{- join ", " $nodes -}}
{{- end -}}

{{/* The host under which clients in Kubernetes reach a broker. The argument is (list $ ID). */}}
{{- define "varve.podHost" -}}
{{ include "varve.name" (index . 0) }}-{{ index . 1 }}.{{ include "varve.podDomain" (index . 0) }}
{{- end -}}

{{/* The host under which clients outside reach a broker. The argument is (list $ ID). */}}
{{- define "varve.externalHost" -}}
{{- $root := index . 0 -}}
{{- $id := index . 1 -}}
{{- $external := $root.Values.external -}}
{{- if $external.domain -}}
{{ include "varve.name" $root }}-{{ $id }}.{{ $external.domain }}
{{- else if eq (len $external.hosts) 1 -}}
{{ first $external.hosts }}
{{- else -}}
{{ index $external.hosts (sub $id 1) }}
{{- end -}}
{{- end -}}

{{- define "varve.clientPorts" -}}
{grpc: 9640, kafka: 9092, amqp: 5672}
{{- end -}}

{{/* The pods' ports for clients outside. AMQP advertises nothing, so it needs no second listener. */}}
{{- define "varve.externalListeners" -}}
{grpc: 9642, kafka: 9094}
{{- end -}}

{{/* The port under which clients outside reach a listener of a broker. The argument is (list $ ID LISTENER). */}}
{{- define "varve.externalPort" -}}
{{- $external := (index . 0).Values.external -}}
{{- if eq $external.type "NodePort" -}}
{{ add (get $external.nodePorts (index . 2)) (index . 1) }}
{{- else -}}
{{ get (include "varve.clientPorts" . | fromYaml) (index . 2) }}
{{- end -}}
{{- end -}}

{{/*
zones.rackFrom. "auto" needs no ClusterRole in a cluster that is known to label its pods.
Helm knows single kinds only from a real cluster; without one, the version is a guess.
*/}}
{{- define "varve.rackFrom" -}}
{{- $labelsPods := and (.Capabilities.APIVersions.Has "apps/v1/StatefulSet") (semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version) -}}
{{- if and $labelsPods (eq .Values.zones.rackFrom "auto") (eq .Values.zones.label "topology.kubernetes.io/zone") -}}
podLabel
{{- else -}}
{{ .Values.zones.rackFrom }}
{{- end -}}
{{- end -}}

{{/* Not empty if the init container may have to read its node to learn the zone. */}}
{{- define "varve.readsNode" -}}
{{ if has (include "varve.rackFrom" .) (list "auto" "node") }}true{{ end }}
{{- end -}}
