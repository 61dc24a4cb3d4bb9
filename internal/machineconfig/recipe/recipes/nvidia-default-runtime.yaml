name: nvidia-default-runtime
title: "NVIDIA: default runtime"
group: gpu
description: |
  Makes nvidia the default runtime on these nodes, so that pods need no runtimeClassName.
traps:
  - This affects all pods on the node, including system pods. None can start without the container toolkit extension.
  - Up to Talos 1.13, all containerd settings share one file and require a reboot. To combine settings, use the containerd recipe.
  - It needs the extensions of nvidia-open, nvidia-proprietary or nvidia-fabric-manager in the image.
parameters:
  - name: runtime
    type: string
    default: nvidia
    help: Runtime name, as provided by the extension.
    pattern: '[a-z0-9][a-z0-9-]*'
    write: use the name of a runtime, like nvidia
conflicts:
  - {with: containerd-metrics, until: "1.13", why: &why "up to Talos 1.13, both write the same containerd file; use the containerd recipe to combine them"}
  - {with: pause-image, until: "1.13", why: *why}
  - {with: containerd, until: "1.13", why: *why}
example: {}
patches:
  - until: "1.7"
    text: |
      machine:
        files:
          - path: /etc/cri/conf.d/20-customization.part
            op: create
            content: |
              [plugins]
                [plugins."io.containerd.grpc.v1.cri"]
                  [plugins."io.containerd.grpc.v1.cri".containerd]
                    default_runtime_name = {{ quote .runtime }}
  - since: "1.8"
    until: "1.13"
    text: |
      machine:
        files:
          - path: /etc/cri/conf.d/20-customization.part
            op: create
            content: |
              [plugins]
                [plugins."io.containerd.cri.v1.runtime".containerd]
                  default_runtime_name = {{ quote .runtime }}
  - since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: CRICustomizationConfig
      name: nvidia-default-runtime
      content: |
        [plugins."io.containerd.cri.v1.runtime".containerd]
          default_runtime_name = {{ quote .runtime }}
