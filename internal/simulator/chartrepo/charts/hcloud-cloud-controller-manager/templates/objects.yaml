apiVersion: v1
kind: ServiceAccount
metadata:
  name: hcloud-cloud-controller-manager
  namespace: {{ .Release.Namespace }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hcloud-cloud-controller-manager
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ .Values.replicaCount }}
  selector:
    matchLabels:
      app.kubernetes.io/name: hcloud-cloud-controller-manager
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hcloud-cloud-controller-manager
        {{- range $name, $text := .Values.podLabels }}
        {{ $name }}: {{ quote $text }}
        {{- end }}
      annotations: {{ toJson (default dict .Values.podAnnotations) }}
    spec:
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      nodeSelector: {{ toJson (default dict .Values.nodeSelector) }}
      tolerations:
        - {key: node-role.kubernetes.io/control-plane, operator: Exists}
        - {key: node.cloudprovider.kubernetes.io/uninitialized, operator: Exists}
      containers:
        - name: hcloud-cloud-controller-manager
          image: charts.invalid/hcloud-cloud-controller-manager:v{{ .Chart.Version }}
          args:
            {{- range $flag, $text := .Values.args }}
            - {{ printf "--%s=%v" $flag $text | quote }}
            {{- end }}
          env:
            - name: HCLOUD_TOKEN
              valueFrom:
                secretKeyRef: {name: hcloud, key: token}
            {{- range $name, $source := .Values.env }}
            - {{ merge (dict "name" $name) $source | toJson }}
            {{- end }}
            {{- if .Values.robot.enabled }}
            - {name: ROBOT_ENABLED, value: "true"}
            {{- end }}
