{{- /*
Kubernetes has no rule that only denies. A policy that closes the peer port closes every port that it does not list, and
whatever it lists is open although another policy denies it. The chart cannot see the policies of every network plugin,
so the user must ask for this one and choose its clients.
*/ -}}
{{- if (.Values.networkPolicy).enabled -}}
# Only brokers reach the peer port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "varve.name" . }}-peer-port
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
    # The check of chart 0.8.0 refuses a rollback beside a policy without this label.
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
    {{- if eq .Values.networkPolicy.clients "all" }}
    # The ranges keep the ports of sidecars open. Some network plugins know no ranges.
    - ports:
        {{- range concat (values (include "varve.clientPorts" . | fromYaml)) (values (include "varve.externalListeners" . | fromYaml)) (list 9644) | sortAlpha }}
        - {port: {{ . }}}
        {{- end }}
        - {port: 1, endPort: 9640}
        - {port: 9642, endPort: 65535}
    {{- end }}
{{- end }}
