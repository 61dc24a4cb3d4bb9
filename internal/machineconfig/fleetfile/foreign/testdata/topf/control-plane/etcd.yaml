cluster:
  etcd:
    advertisedSubnets: [10.0.0.0/16]
---
cluster:
  etcd:
    extraArgs: {election-timeout: "5000"}
