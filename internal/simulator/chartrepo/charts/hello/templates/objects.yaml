apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ .Values.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .Release.Name }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ .Release.Name }}
      annotations: {{ toJson (default dict .Values.podAnnotations) }}
    spec:
      nodeSelector: {{ toJson (default dict .Values.nodeSelector) }}
      tolerations: {{ toJson (default list .Values.tolerations) }}
      containers:
        - name: hello
          image: charts.invalid/hello:v{{ .Chart.Version }}
          env:
            - name: MESSAGE
              value: {{ quote .Values.message }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    app.kubernetes.io/name: {{ .Release.Name }}
  ports:
    - port: 80
{{- if .Values.password }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .Release.Name }}
  namespace: {{ .Release.Namespace }}
data:
  password: {{ b64enc .Values.password | quote }}
{{- end }}
{{- if eq .Chart.Version "1.0.0" }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-legacy
  namespace: {{ .Release.Namespace }}
data:
  removed-in: 2.0.0
{{- end }}
