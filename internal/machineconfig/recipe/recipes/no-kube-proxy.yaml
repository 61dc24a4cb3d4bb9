name: no-kube-proxy
title: No kube-proxy
group: kubernetes
description: |
  Disables kube-proxy, for a CNI that replaces it, like Cilium with kubeProxyReplacement.
traps:
  - Without a replacement, all Services are unreachable, including DNS.
  - On a running cluster kube-proxy is not removed. Delete its DaemonSet and reboot the nodes one at a time.
parameters: []
example: {}
patches:
  - until: "1.13"
    text: |
      cluster:
        proxy:
          disabled: true
  - role: controlplane
    since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: KubeProxyConfig
      enabled: false
notes:
  - text: |
      For Cilium, with KubePrism (enabled by default), add:
      --set kubeProxyReplacement=true --set k8sServiceHost=localhost --set k8sServicePort=7445
