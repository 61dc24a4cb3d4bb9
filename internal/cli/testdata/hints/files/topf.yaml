clusterName: prod
clusterEndpoint: https://203.0.113.10:6443
nodes:
  - {host: cp-1, ip: 203.0.113.11, role: control-plane}
