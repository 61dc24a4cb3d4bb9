apiVersion: v1alpha1
kind: KubeNodeConfig
labels:
  region: {{ .Data.region | upper }}
