apiVersion: v1alpha1
kind: KubeNodeConfig
labels:
  zone: {{ .Node.Data.zone }}
