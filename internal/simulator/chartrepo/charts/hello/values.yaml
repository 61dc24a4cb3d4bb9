replicas: 1
message: hello
password: ""
tolerations:
  - {key: node-role.kubernetes.io/control-plane, operator: Exists}
