name: control-plane-workloads
title: Workloads on control planes
group: kubernetes
description: |
  Lets control planes run ordinary pods and receive load balancer traffic, for a cluster without workers. It removes the taint
  node-role.kubernetes.io/control-plane and the label node.kubernetes.io/exclude-from-external-load-balancers.
traps:
  - Pods compete with etcd and the API server for memory, CPU and disk. Set resource limits.
  - A pod that escapes its container on a control plane can read all secrets of the cluster.
  - An etcd recovery wipes the EPHEMERAL volume of the control planes, including the pods' local data.
parameters: []
example: {}
patches:
  - role: controlplane
    until: "1.13"
    text: |
      cluster:
        allowSchedulingOnControlPlanes: true
      {{- if since "1.8" }}
      machine:
        nodeLabels:
          node.kubernetes.io/exclude-from-external-load-balancers:
            $patch: delete
      {{- end }}
  - role: controlplane
    since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      labels:
        node.kubernetes.io/exclude-from-external-load-balancers:
          $patch: delete
      taints:
        node-role.kubernetes.io/control-plane:
          $patch: delete
