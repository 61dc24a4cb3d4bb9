name: nvidia-open
title: "NVIDIA GPU: open drivers"
group: gpu
description: |
  Supports NVIDIA GPUs of the Turing generation and newer with NVIDIA's open kernel modules.
  Configures the required extensions, kernel modules and sysctl.
traps:
  - The driver and container toolkit versions must match, as they do in the Image Factory for one Talos version. Do not mix the lts and
    production branches.
  - Drivers are tied to a Talos version. Upgrade with an image that includes the extensions, or the modules do not load.
  - net.core.bpf_jit_harden 1 weakens Talos kernel hardening (KSPP), but the container toolkit requires it.
  - Using the drivers means accepting NVIDIA's license.
  - Use it only on servers with such a GPU. Elsewhere the modules fail to load, and Talos logs repeated errors.
parameters:
  - name: branch
    type: enum
    since: "1.8"
    default: lts
    help: Driver branch.
    values:
      - {value: lts, help: long-term support}
      - {value: production, help: "newer, for newer GPUs"}
example: {}
conflicts:
  - {with: nvidia-proprietary, why: "each installs its own driver"}
  - {with: nvidia-fabric-manager, why: "each installs its own driver"}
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
      siderolabs/nvidia-open-gpu-kernel-modules
      siderolabs/nvidia-container-toolkit
  - since: "1.8"
    text: |
      siderolabs/nvidia-open-gpu-kernel-modules-{{ .branch }}
      siderolabs/nvidia-container-toolkit-{{ .branch }}
notes:
  - text: |
      Add the extensions to the schematic, install or upgrade the servers with it, then apply the patch.
      Verify: talos-manager node system NODE; talos-manager node read NODE /proc/driver/nvidia/version
  - text: |
      Create the runtime class, with kubectl apply -f:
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
      Test it: kubectl run nvidia-test --restart=Never -ti --rm --image nvcr.io/nvidia/cuda:12.1.0-base-ubuntu22.04 --overrides '{"spec": {"runtimeClassName": "nvidia"}}' nvidia-smi
