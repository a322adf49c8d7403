{{- include "varve.checkValues" . -}}
{{- $name := include "varve.name" . -}}
{{- $readsNode := include "varve.readsNode" . -}}
{{- $secrets := include "varve.secrets" . | fromYaml -}}
{{- $scheme := empty .Values.tls.secretName | ternary "HTTP" "HTTPS" -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "varve.labels" . | nindent 4 }}
  annotations:
    checksum/release: {{ include "varve.releaseChecksum" . | quote }}
spec:
  serviceName: {{ $name }}-brokers
  replicas: {{ .Values.replicas }}
  # Node ids begin at 1.
  ordinals:
    start: 1
  # No broker is ready before a majority runs, and a lost pod must be created again while another one is down.
  podManagementPolicy: Parallel
  minReadySeconds: {{ .Values.minReadySeconds }}
  # Kubernetes' own rolling update of parallel pods stops a broker while another one is down. See rollout.yaml.
  updateStrategy:
    type: OnDelete
  selector:
    matchLabels: {{- include "varve.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "varve.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        # A change of the configuration files restarts the brokers.
        checksum/config: {{ include "varve.settingsChecksum" . | quote }}
        # The check before an update reads this.
        varve/tls-mode: {{ include "varve.knownTlsMode" . | quote }}
        {{- include "varve.podAnnotations" (list .Values.podAnnotations "chart-config") | nindent 8 }}
    spec:
      serviceAccountName: {{ $name }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      {{- include "varve.pod" . | nindent 6 }}
      topologySpreadConstraints:
        - topologyKey: {{ .Values.zones.label | quote }}
          maxSkew: 1
          whenUnsatisfiable: {{ .Values.zones.strict | ternary "DoNotSchedule" "ScheduleAnyway" }}
          {{- if gt (include "varve.zoneCount" . | int) 1 }}
          # Otherwise a zone does not count while it has no node, and its broker moves to another one for good.
          minDomains: {{ include "varve.zoneCount" . }}
          {{- end }}
          labelSelector:
            matchLabels: {{- include "varve.selector" . | nindent 14 }}
      affinity: {{- include "varve.affinity" . | nindent 8 }}
      initContainers:
        - name: settings
          {{- include "varve.container" . | nindent 10 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          command:
            - sh
            - -c
            - | {{- .Files.Get "files/copy-settings.sh" | trim | nindent 14 }}
            - copy-settings.sh
            - /chart
            - /etc/varve/config
          env:
            {{- include "varve.nodeId" . | nindent 12 }}
            - {name: CHECKSUM, value: {{ include "varve.settingsChecksum" . | quote }}}
            {{- if eq (int .Values.replicas) 1 }}
            - {name: NEW_CLUSTER_IN, value: /var/lib/varve/data}
            {{- end }}
            {{- if eq (include "varve.rackFrom" .) "auto" }}
            - name: POD_ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['{{ .Values.zones.label }}']
            {{- end }}
            {{- if $readsNode }}
            - {name: ZONE_LABEL, value: {{ .Values.zones.label | quote }}}
            - name: NODE_NAME
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            {{- end }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/varve}
            - {name: chart, mountPath: /chart, readOnly: true}
            - {name: chart-config, mountPath: /etc/varve/config}
            {{- if $readsNode }}
            - {name: chart-token, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
            {{- end }}
      containers:
        - name: varved
          {{- include "varve.container" . | nindent 10 }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          command: [varved]
          env: {{- include "varve.environment" . | nindent 12 }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          {{- with .Values.extraEnvFrom }}
          envFrom: {{- toYaml . | nindent 12 }}
          {{- end }}
          ports:
            - {name: amqp, containerPort: 5672}
            - {name: kafka, containerPort: 9092}
            - {name: grpc, containerPort: 9640}
            - {name: peer, containerPort: 9641}
            - {name: http, containerPort: 9644}
            {{- if ne .Values.external.type "none" }}
            {{- range $listener, $port := include "varve.externalListeners" . | fromYaml }}
            - {name: external-{{ $listener }}, containerPort: {{ $port }}}
            {{- end }}
            {{- end }}
          # /healthz answers during recovery and without a majority, so neither gets a broker killed.
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The disruption budget counts ready pods, so a broker must have its replicas first.
          readinessProbe:
            httpGet: {path: "/readyz?caught-up=true", port: http, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          volumeMounts:
            - {name: data, mountPath: /var/lib/varve}
            - {name: chart-config, mountPath: /etc/varve/config, readOnly: true}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/varve/{{ $volume }}, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: chart
          configMap: {name: {{ $name }}}
        - name: chart-config
          emptyDir: {}
        {{- if $readsNode }}
        - name: chart-token
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 600}
              - configMap: {name: kube-root-ca.crt}
        {{- end }}
        {{- range $volume, $secret := $secrets }}
        - name: {{ $volume }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 0440}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    # The API server adds the first two fields, so Argo CD would report their absence as a difference.
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.storage.size | quote }}
