apiVersion: v1
kind: Namespace
metadata:
  name: cilium-secrets
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: cilium-tlsinterception-secrets
  namespace: cilium-secrets
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: cilium-config
  namespace: {{ .Release.Namespace }}
data:
  routing-mode: tunnel
  tunnel-protocol: vxlan
  ipam: {{ quote .Values.ipam.mode }}
  kube-proxy-replacement: {{ quote .Values.kubeProxyReplacement }}
  enable-hubble: {{ quote .Values.hubble.enabled }}
  {{- with .Values.MTU }}
  mtu: {{ quote . }}
  {{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: cilium
  namespace: {{ .Release.Namespace }}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cilium
      annotations: {{ toJson (default dict .Values.podAnnotations) }}
    spec:
      nodeSelector: {{ toJson (default dict .Values.nodeSelector) }}
      hostNetwork: true
      tolerations:
        - operator: Exists
      containers:
        - name: cilium-agent
          image: charts.invalid/cilium-agent:v{{ .Chart.Version }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: cilium-operator
  namespace: {{ .Release.Namespace }}
spec:
  replicas: {{ .Values.operator.replicas }}
  selector:
    matchLabels:
      app.kubernetes.io/name: cilium-operator
  template:
    metadata:
      labels:
        app.kubernetes.io/name: cilium-operator
      annotations: {{ toJson (default dict .Values.operator.podAnnotations) }}
    spec:
      nodeSelector: {{ toJson (default dict .Values.operator.nodeSelector) }}
      hostNetwork: true
      tolerations:
        - {key: node-role.kubernetes.io/control-plane, operator: Exists}
      containers:
        - name: cilium-operator
          image: charts.invalid/cilium-operator:v{{ .Chart.Version }}
{{- if .Values.hubble.enabled }}
---
apiVersion: v1
kind: Secret
metadata:
  name: cilium-ca
  namespace: {{ .Release.Namespace }}
data:
  ca.key: {{ randBytes 32 | quote }} # differs in every rendering, as in the real chart
{{- end }}
