apiVersion: apps/v1
kind: Deployment
metadata:
  name: metrics-server
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: metrics-server
  template:
    metadata:
      labels:
        app.kubernetes.io/name: metrics-server
        {{- range $name, $text := .Values.podLabels }}
        {{ $name }}: {{ quote $text }}
        {{- end }}
      annotations: {{ toJson (default dict .Values.podAnnotations) }}
    spec:
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      nodeSelector: {{ toJson (default dict .Values.nodeSelector) }}
      tolerations: {{ toJson (default list .Values.tolerations) }}
      containers:
        - name: metrics-server
          image: charts.invalid/metrics-server:v{{ .Chart.Version }}
          args: {{ toJson .Values.args }}
---
apiVersion: v1
kind: Service
metadata:
  name: metrics-server
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    app.kubernetes.io/name: metrics-server
  ports:
    - port: 443
---
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1beta1.metrics.k8s.io
spec:
  group: metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  insecureSkipTLSVerify: true
  service:
    name: metrics-server
    namespace: {{ .Release.Namespace }}
