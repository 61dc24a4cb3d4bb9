name: nvidia-proprietary
title: "NVIDIA GPU: proprietary drivers"
group: gpu
description: |
  Drives NVIDIA GPUs with NVIDIA's proprietary kernel modules, for GPUs older than Turing.
  Extensions, kernel modules and the sysctl belong together; this recipe gives all three.
traps:
  - Driver and container toolkit must be of the same driver version. Taken from the Image Factory for one Talos version they
    are; do not mix the branches lts and production.
  - The drivers belong to a Talos version. Upgrade with an image that has the extensions, else the modules do not load.
  - net.core.bpf_jit_harden 1 weakens a hardening of Talos (KSPP); the container toolkit needs it.
  - Using the drivers means accepting NVIDIA's licence.
  - Use it for servers with such a GPU only; elsewhere the modules do not load and Talos says so again and again.
parameters:
  - name: branch
    type: enum
    since: "1.8"
    default: lts
    help: Branch of the drivers.
    values:
      - {value: lts, help: long support}
      - {value: production, help: "newer, for newer GPUs"}
example: {}
conflicts:
  - {with: nvidia-open, why: "each brings a driver of its own"}
  - {with: nvidia-fabric-manager, why: "each brings a driver of its own"}
patches:
  - until: "1.13"
    text: |
      machine:
        kernel:
          modules:
            - name: nvidia
            - name: nvidia_uvm
            - name: nvidia_drm
            - name: nvidia_modeset
        sysctls:
          net.core.bpf_jit_harden: "1" # the container toolkit loads BPF programs
  - since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: KernelModuleConfig
      name: nvidia
      ---
      apiVersion: v1alpha1
      kind: KernelModuleConfig
      name: nvidia_uvm
      ---
      apiVersion: v1alpha1
      kind: KernelModuleConfig
      name: nvidia_drm
      ---
      apiVersion: v1alpha1
      kind: KernelModuleConfig
      name: nvidia_modeset
      ---
      apiVersion: v1alpha1
      kind: SysctlConfig
      params:
        net.core.bpf_jit_harden: "1" # the container toolkit loads BPF programs
extensions:
  - until: "1.7"
    text: |
      siderolabs/nonfree-kmod-nvidia
      siderolabs/nvidia-container-toolkit
  - since: "1.8"
    text: |
      siderolabs/nonfree-kmod-nvidia-{{ .branch }}
      siderolabs/nvidia-container-toolkit-{{ .branch }}
notes:
  - text: |
      Put the extensions into the schematic first and install or upgrade the servers with it; apply the patch then.
      See both: talos-manager node system NODE; talos-manager node read NODE /proc/driver/nvidia/version
  - text: |
      Make the runtime class, with kubectl apply -f:
      apiVersion: node.k8s.io/v1
      kind: RuntimeClass
      metadata:
        name: nvidia
      handler: nvidia
  - text: |
      Install the device plugin:
      helm repo add nvdp https://nvidia.github.io/k8s-device-plugin
      helm repo update
      helm install nvidia-device-plugin nvdp/nvidia-device-plugin --set=runtimeClassName=nvidia
  - since: "1.13"
    text: |
      Instead of the device plugin alone, NVIDIA's GPU operator can be used, without its own driver and toolkit:
      helm install gpu-operator nvidia/gpu-operator --set driver.enabled=false --set toolkit.enabled=false --set hostPaths.driverInstallDir=/usr/local
  - text: |
      Try it: kubectl run nvidia-test --restart=Never -ti --rm --image nvcr.io/nvidia/cuda:12.1.0-base-ubuntu22.04 --overrides '{"spec": {"runtimeClassName": "nvidia"}}' nvidia-smi
