apiVersion: storage.k8s.io/v1
kind: CSIDriver
metadata:
  name: csi.hetzner.cloud
spec:
  attachRequired: true
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: hcloud-csi-controller
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ .Values.controller.replicaCount }}
  selector:
    matchLabels:
      app.kubernetes.io/name: hcloud-csi-controller
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hcloud-csi-controller
        {{- range $name, $text := .Values.controller.podLabels }}
        {{ $name }}: {{ quote $text }}
        {{- end }}
      annotations: {{ toJson (default dict .Values.controller.podAnnotations) }}
    spec:
      {{- with .Values.controller.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      nodeSelector: {{ toJson (default dict .Values.controller.nodeSelector) }}
      tolerations: {{ toJson (default list .Values.controller.tolerations) }}
      containers:
        - name: hcloud-csi-driver
          image: charts.invalid/hcloud-csi-driver:v{{ .Chart.Version }}
          env:
            - name: HCLOUD_TOKEN
              valueFrom:
                secretKeyRef: {name: hcloud, key: token}
            - name: HCLOUD_VOLUME_DEFAULT_LOCATION
              value: {{ quote .Values.controller.hcloudVolumeDefaultLocation }}
            {{- $labels := "" }}
            {{- range $name, $text := .Values.controller.volumeExtraLabels }}
            {{- $labels = printf "%s,%s=%s" $labels $name $text }}
            {{- end }}
            - name: HCLOUD_VOLUME_EXTRA_LABELS
              value: {{ trimPrefix "," $labels | quote }}
{{- if gt (int .Values.controller.replicaCount) 1 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: hcloud-csi-controller
  namespace: {{ .Release.Namespace }}
spec:
  minAvailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: hcloud-csi-controller
{{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: hcloud-csi-node
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: hcloud-csi-node
  template:
    metadata:
      labels:
        app.kubernetes.io/name: hcloud-csi-node
      annotations: {{ toJson (default dict .Values.node.podAnnotations) }}
    spec:
      nodeSelector: {{ toJson (default dict .Values.node.nodeSelector) }}
      tolerations:
        - operator: Exists
      containers:
        - name: hcloud-csi-driver
          image: charts.invalid/hcloud-csi-driver:v{{ .Chart.Version }}
          securityContext: {privileged: true}
{{- range .Values.storageClasses }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name }}
  annotations:
    storageclass.kubernetes.io/is-default-class: {{ quote .defaultStorageClass }}
provisioner: csi.hetzner.cloud
reclaimPolicy: {{ .reclaimPolicy }}
volumeBindingMode: WaitForFirstConsumer
{{- end }}
