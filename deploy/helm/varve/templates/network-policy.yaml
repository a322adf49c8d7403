{{- /*
Kubernetes has no rule that only denies. A policy that closes the peer port closes every port that it does not list, and
whatever it lists is open although another policy of the namespace denies it. Beside such a policy the chart therefore
demands a choice. Argo CD evaluates no lookup, so files/check.sh makes the same check.
*/ -}}
{{- $clients := include "varve.policyClients" . -}}
{{- if eq $clients "unchosen" -}}
{{- range get (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "") "items" | default list -}}
{{- if not (dig "metadata" "labels" "varve/peer-policy" "" .) -}}
{{- fail (printf "the namespace has the network policy %s, and the chart's own would open the client ports in spite of it; set networkPolicy.clients=none if your policies select the brokers and admit their clients, or else networkPolicy.clients=all" .metadata.name) -}}
{{- end -}}
{{- end -}}
{{- end -}}
{{- if $clients -}}
# Only brokers reach the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "varve.name" . }}-peer-port
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
    varve/peer-policy: "true"
spec:
  podSelector:
    matchLabels: {{- include "varve.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "varve.selector" . | nindent 14 }}
      ports: [{port: 9641}, {port: 9640}]
    - from:
        - podSelector:
            matchLabels: {{- include "varve.rolloutSelector" . | nindent 14 }}
      ports: [{port: 9640}, {port: 9644}]
    {{- if ne $clients "none" }}
    # The ranges keep the ports of sidecars open. Some network plugins know no ranges.
    - ports:
        {{- range concat (values (include "varve.clientPorts" . | fromYaml)) (values (include "varve.externalListeners" . | fromYaml)) (list 9644) | sortAlpha }}
        - {port: {{ . }}}
        {{- end }}
        - {port: 1, endPort: 9640}
        - {port: 9642, endPort: 65535}
    {{- end }}
{{- end }}
