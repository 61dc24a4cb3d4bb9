name: cni-none
title: Custom CNI
group: kubernetes
description: |
  Disables Flannel so that you can install Cilium, Calico or another CNI.
traps:
  - Nodes stay NotReady until you install a CNI. Their installs still complete, and the kubeconfig works.
  - On a running cluster Flannel is not removed. Delete its DaemonSet and reboot the nodes one at a time.
  - With advertise_kubernetes_networks, KubeSpan also carries pod traffic. Disable that option with Cilium.
parameters: []
example: {}
patches:
  - until: "1.13"
    text: |
      cluster:
        network:
          cni:
            name: none
  - role: controlplane
    since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: KubeFlannelCNIConfig
      $patch: delete
notes:
  - text: |
      Install your CNI once the first nodes are installed. For example, Cilium needs these settings on Talos:
      helm install cilium cilium/cilium --namespace kube-system --set ipam.mode=kubernetes --set cgroup.autoMount.enabled=false --set cgroup.hostRoot=/sys/fs/cgroup --set securityContext.capabilities.ciliumAgent="{CHOWN,KILL,NET_ADMIN,NET_RAW,IPC_LOCK,SYS_ADMIN,SYS_RESOURCE,DAC_OVERRIDE,FOWNER,SETGID,SETUID}" --set securityContext.capabilities.cleanCiliumState="{NET_ADMIN,SYS_ADMIN,SYS_RESOURCE}"
