name: cni-none
title: A CNI of your own
group: kubernetes
description: |
  Leaves Flannel out, so that Cilium, Calico or another network can be installed.
traps:
  - Nodes stay NotReady until you install a CNI. Their installs end before that, and the kubeconfig works.
  - On a running cluster Flannel is not removed. Delete its DaemonSet and reboot the nodes one after the other.
  - With KubeSpan and advertise_kubernetes_networks KubeSpan carries pod traffic too; with Cilium leave that off.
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
      Install your CNI when the first nodes are installed. For example Cilium, which on Talos needs these settings:
      helm install cilium cilium/cilium --namespace kube-system --set ipam.mode=kubernetes --set cgroup.autoMount.enabled=false --set cgroup.hostRoot=/sys/fs/cgroup --set securityContext.capabilities.ciliumAgent="{CHOWN,KILL,NET_ADMIN,NET_RAW,IPC_LOCK,SYS_ADMIN,SYS_RESOURCE,DAC_OVERRIDE,FOWNER,SETGID,SETUID}" --set securityContext.capabilities.cleanCiliumState="{NET_ADMIN,SYS_ADMIN,SYS_RESOURCE}"
