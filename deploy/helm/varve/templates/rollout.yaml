{{- if eq .Values.updateStrategy "RollingUpdate" -}}
{{- $brokers := include "varve.name" . -}}
{{- $name := printf "%s-rollout" $brokers -}}
{{- $pods := list -}}
{{- range until (int .Values.replicas) -}}
{{- $pods = append $pods (printf "%s-%d" $brokers (add1 .)) -}}
{{- end -}}
# This pod replaces outdated brokers one at a time. Its rights cover only this release's brokers.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
spec:
  replicas: 1
  # The pod is not ready before every broker is updated, which can take hours in a large cluster.
  progressDeadlineSeconds: 86400
  selector:
    matchLabels: {{- include "varve.rolloutSelector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "varve.rolloutSelector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations: {{- include "varve.podAnnotations" (list .Values.rolloutPodAnnotations "tmp") | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      {{- include "varve.toolPod" . | nindent 6 }}
      containers:
        - name: rollout
          {{- include "varve.toolContainer" . | nindent 10 }}
          command: [bash, /chart/rollout.sh]
          env:
            {{- include "varve.clusterVariables" . | nindent 12 }}
            - {name: CHECKSUM, value: {{ include "varve.releaseChecksum" . | quote }}}
            - {name: DONE_FILE, value: /tmp/done}
            - {name: INTERVAL, value: "5"}
            # 'varve broker can-stop' reads the rest.
            - {name: VARVE_SERVER, value: {{ include "varve.servers" . | quote }}}
            {{- include "varve.loginVariables" . | nindent 12 }}
          readinessProbe:
            exec:
              command: [test, -e, /tmp/done]
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 1
          volumeMounts:
            - {name: chart, mountPath: /chart, readOnly: true}
            - {name: tmp, mountPath: /tmp}
            {{- include "varve.loginMounts" . | nindent 12 }}
      volumes:
        - name: chart
          configMap: {name: {{ $name }}}
        - name: tmp
          emptyDir: {}
        {{- include "varve.loginVolumes" . | nindent 8 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
data:
  {{- (.Files.Glob "files/{rollout,cluster}.sh").AsConfig | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ $brokers }}]}
  - {apiGroups: [""], resources: [pods], verbs: [get, delete], resourceNames: {{ toJson $pods }}}
  - {apiGroups: [""], resources: [pods/eviction], verbs: [create], resourceNames: {{ toJson $pods }}}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
