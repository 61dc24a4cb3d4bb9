clusterName: prod
clusterEndpoint: https://k8s.example.com:6443
kubernetesVersion: 1.36.3
talosVersion: 1.14.1
schematicId: "@schematic.yaml"
nodesProvider: ./list-nodes.sh
secureboot: true
data:
  region: eu
  licence: ENC[hidden-licence]
nodes:
  - {host: cp-1, ip: 203.0.113.11, role: control-plane, data: {zone: a}}
  - {host: cp-2, ip: 10.0.0.3, role: control-plane, data: {zone: b}}
  - {host: db-1, ip: 203.0.113.21, role: worker, data: {zone: a}, talosVersion: 1.14.0}
  - {host: web-1, ip: 203.0.113.22, role: worker, data: {zone: a}, schematicId: 376567988ad3}
