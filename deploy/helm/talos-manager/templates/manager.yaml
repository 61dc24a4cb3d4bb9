{{- $several := gt (int .Values.replicas) 1 }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  replicas: {{ if .Values.restore }}1{{ else }}{{ .Values.replicas }}{{ end }}
  # SQLite and a restore allow only one pod at a time. Otherwise the new pod starts before the old one stops.
  strategy:
    {{- if and $several (not .Values.restore) }}
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
    {{- else }}
    type: Recreate
    {{- end }}
  selector:
    matchLabels: {{- include "labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "labels" . | nindent 8 }}
    spec:
      terminationGracePeriodSeconds: {{ ternary 1 60 .Values.restore }}
      automountServiceAccountToken: false
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: manager
          image: {{ required "set image: the image that you built and pushed" .Values.image | quote }}
          {{- if .Values.restore }}
          args: [backup, restore, "-"]
          stdin: true
          stdinOnce: true
          {{- else }}
          args: [serve]
          {{- end }}
          env:
            - {name: HOST, value: {{ required "set host: the public address of the manager" .Values.host | quote }}}
            - {name: DATA_DIR, value: {{ print "/data/" .Values.storage.folder | clean }}}
            - {name: DRAIN, value: {{ ternary "10s" "0s" $several }}}
            {{- range $name, $port := dict "KMS_LISTEN" .Values.nodes.kms "NODE_LOGS_LISTEN" .Values.nodes.logs "MIRROR_LISTEN" .Values.nodes.mirror }}
            {{- if $port }}
            - {name: {{ $name }}, value: ":{{ int $port }}"}
            {{- end }}
            {{- end }}
            {{- range $name, $value := .Values.env }}
            - {name: {{ $name }}, value: {{ $value | quote }}}
            {{- end }}
          envFrom:
            - secretRef: {name: {{ required "set secret: the name of a Secret with BASIC_AUTH_PASSWORD and, for several replicas, DATABASE_URL and SEAL_KEY" .Values.secret }}}
          ports:
            - {name: http, containerPort: 8080}
          {{- if not .Values.restore }}
          startupProbe:
            httpGet: {path: /readyz, port: http}
            failureThreshold: 60
            periodSeconds: 2
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 3
          {{- end }}
          resources: {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            {{- if .Values.backupClaim }}
            - {name: backups, mountPath: /backups}
            {{- end }}
      volumes:
        - name: tmp
          emptyDir: {}
        - name: data
          {{- if or $several (not .Values.storage.size) }}
          emptyDir: {}
          {{- else }}
          persistentVolumeClaim: {claimName: {{ .Release.Name }}}
          {{- end }}
        {{- with .Values.backupClaim }}
        - name: backups
          persistentVolumeClaim: {claimName: {{ . }}}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if $several }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "labels" . | nindent 14 }}
      {{- end }}
{{- if and (not $several) .Values.storage.size }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep # it holds the key that decrypts the secrets
spec:
  accessModes: [ReadWriteOnce]
  {{- with .Values.storage.className }}
  storageClassName: {{ . }}
  {{- end }}
  resources:
    requests: {storage: {{ .Values.storage.size }}}
{{- end }}
{{- if $several }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "labels" . | nindent 6 }}
{{- end }}
