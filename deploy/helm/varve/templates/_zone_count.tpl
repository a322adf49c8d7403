{{/*
The number of zones that the scheduler must assume. Without zones.count, the StatefulSet keeps the number that it has.
If it has none, the chart counts the zones that the scheduler sees now. It can do that only with a real cluster, with
the rights of someone who grants access to nodes, and if the pods may use all nodes.
*/}}
{{- define "varve.zoneCount" -}}
{{- $count := .Values.zones.count | default 0 | int -}}
{{- if and .Values.zones.strict (not $count) -}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "varve.name" .) -}}
{{- range dig "spec" "template" "spec" "topologySpreadConstraints" (list) $running -}}
{{- $count = .minDomains | default 0 | int -}}
{{- end -}}
{{- if and (not $count) (include "varve.readsNode" .) (not .Values.nodeSelector) (not (.Values.affinity).nodeAffinity) -}}
{{- $zones := list -}}
{{- range get (lookup "v1" "Node" "" "") "items" | default list -}}
{{- $zones = append $zones (dig "metadata" "labels" $.Values.zones.label "" .) -}}
{{- end -}}
{{- $count = min 3 (len (compact (uniq $zones))) -}}
{{- end -}}
{{- end -}}
{{ .Values.zones.strict | ternary (max $count 1) 1 }}
{{- end -}}
