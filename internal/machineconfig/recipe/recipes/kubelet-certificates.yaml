name: kubelet-certificates
title: Signed kubelet certificates
group: kubernetes
description: |
  Makes kubelets request their serving certificates from the cluster's CA, so that metrics-server can verify them. The
  manager approves the requests for a node's known name and addresses.
traps:
  - While the manager is stopped, no request is approved. A node with a missing or expired certificate serves no pod logs or metrics.
parameters: []
example: {}
patches:
  - until: "1.13"
    text: |
      machine:
        kubelet:
          extraArgs:
            rotate-server-certificates: "true"
  - since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: KubeletConfig
      extraArgs:
        rotate-server-certificates: "true"
