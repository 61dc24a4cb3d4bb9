kind: Cluster
name: prod
cloud:
  controlPlanes: {type: cpx22, locations: [fsn1], count: 3}
  createNetwork: true
  createLoadBalancer: true
firewall: {on: true}
addons: [{name: hccm}, {name: hcloud-csi}, {name: metrics-server}]
---
kind: NodePool
name: prod/web
type: cpx32
locations: [fsn1]
count: 2
