{{- define "varve.checkPod" -}}
{{- $name := printf "%s-check" (include "varve.name" .) -}}
{{- $secrets := include "varve.secrets" . | fromYaml -}}
{{- /* Other variables and volumes may refer to objects that do not exist yet, and annotations may inject more of both. */ -}}
{{- $partial := or .Values.extraEnvFrom .Values.extraVolumeMounts .Values.podAnnotations (.Values.serviceAccount).annotations -}}
metadata:
  labels: {{- include "varve.hookPodLabels" (list . "check") | nindent 4 }}
  annotations: {{- include "varve.hookPodAnnotations" . | nindent 4 }}
    checksum/release: {{ include "varve.releaseChecksum" . | quote }}
spec:
  restartPolicy: Never
  serviceAccountName: {{ $name }}
  {{- include "varve.toolPod" . | nindent 2 }}
  containers:
    - name: check
      {{- include "varve.toolContainer" . | nindent 6 }}
      command: [bash, /etc/varve/config/check.sh]
      env:
        - {name: VARVE_NODE_ID, value: "1"}
        {{- range include "varve.environment" . | fromYamlArray }}
        {{- if not .valueFrom }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
        {{- range .Values.extraEnv }}
        {{- if or .valueFrom (contains "$(" (toString .value)) }}
        {{- $partial = true }}
        {{- else if regexMatch "^(VARVE|AWS)_" .name }}
        - {{ toJson . }}
        {{- end }}
        {{- end }}
        {{- include "varve.clusterVariables" . | nindent 8 }}
        - {name: INTERVAL, value: "1"}
        - {name: RELEASE, value: {{ .Release.Name | quote }}}
        - {name: SERVERS, value: {{ include "varve.servers" . | quote }}}
        - {name: STORAGE_SIZE, value: {{ .Values.storage.size | quote }}}
        - {name: STORAGE_CLASS, value: {{ .Values.storage.className | default "" | quote }}}
        - {name: ZONE_COUNT, value: {{ include "varve.zoneCount" . | quote }}}
        - {name: TLS_MODE, value: {{ include "varve.knownTlsMode" . | quote }}}
        - {name: POLICY_CHOSEN, value: {{ kindIs "bool" (.Values.networkPolicy).enabled | quote }}}
        - {name: SECRET_DIRECTORIES, value: "{{ range $volume, $_ := $secrets }} /etc/varve/{{ $volume }}{{ end }}"}
        - {name: HAS_ALL_INPUTS, value: {{ empty $partial | quote }}}
      volumeMounts:
        - {name: chart, mountPath: /etc/varve/config, readOnly: true}
        - {name: tmp, mountPath: /tmp}
        {{- range $volume, $_ := $secrets }}
        - {name: {{ $volume }}, mountPath: /etc/varve/{{ $volume }}, readOnly: true}
        {{- end }}
  volumes:
    - name: chart
      configMap: {name: {{ $name }}}
    - name: tmp
      emptyDir: {}
    {{- range $volume, $secret := $secrets }}
    - name: {{ $volume }}
      secret: {secretName: {{ quote $secret }}, defaultMode: 0440, optional: true}
    {{- end }}
{{- end -}}

{{- define "varve.checkMetadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels: {{- include "varve.labels" . | nindent 2 }}
annotations:
  helm.sh/hook: pre-upgrade,pre-rollback
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end -}}

{{- if not (.Values.upgrade).skipChecks -}}
{{- include "varve.checkValues" . -}}
{{- $name := printf "%s-check" (include "varve.name" .) -}}
{{- $pod := include "varve.checkPod" . -}}
# This Job refuses a change that cannot succeed. Argo CD runs it before the first sync too, so it uses no object of the release.
# It is created after the other hooks, because Helm orders them by name and Argo CD by kind.
apiVersion: batch/v1
kind: Job
metadata:
  # A Job cannot be changed, so 'kubectl apply' of rendered manifests needs a new name for a new specification.
  name: {{ $name }}-{{ sha256sum $pod | trunc 6 }}
  {{- include "varve.checkMetadata" . | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  # Argo CD would wait forever for an image that cannot be pulled.
  activeDeadlineSeconds: 600
  ttlSecondsAfterFinished: 3600
  template: {{- $pod | nindent 4 }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "varve.checkMetadata" . | nindent 2 }}
data:
  broker-1.yaml: | {{- include "varve.settingsFile" (list . 1) | nindent 4 }}
  {{- (.Files.Glob "files/{check,cluster}.sh").AsConfig | nindent 2 }}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- include "varve.checkMetadata" . | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ $name }}
  {{- include "varve.checkMetadata" . | nindent 2 }}
rules:
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ include "varve.name" . }}]}
  # The names and the number of the running pods are not known when the chart is rendered.
  - {apiGroups: [""], resources: [pods], verbs: [get, list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ $name }}
  {{- include "varve.checkMetadata" . | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}}
{{- end }}
