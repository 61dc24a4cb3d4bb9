apiVersion: v1
kind: ConfigMap
metadata: {name: greeting}
data:
  script: echo ${USER}
