clusterName: prod
endpoint: https://203.0.113.10:6443
nodes:
  - {hostname: cp-1, ipAddress: 203.0.113.11, controlPlane: true}
