name: pause-image
title: Pause image
group: system
description: |
  Overrides the pause (sandbox) image, for air-gapped clusters. A mirror of registry.k8s.io also works, and does not need updating at
  each upgrade.
traps:
  - This is a containerd setting; Kubernetes cannot set it.
  - Up to Talos 1.13, all containerd settings share one file and require a reboot. To combine settings, use the containerd recipe.
  - containerd 2 (Talos 1.8) renamed the setting, so patches from older guides are silently ignored.
parameters:
  - name: image
    type: string
    default: registry.k8s.io/pause:3.10
    help: Image with tag or digest.
    pattern: '[a-z0-9][A-Za-z0-9._/:-]*(:[A-Za-z0-9._-]+|@sha256:[0-9a-f]{64})'
    write: use an image like registry.example.com/pause:3.10
example: {image: "registry.k8s.io/pause:3.8"}
conflicts:
  - {with: containerd-metrics, until: "1.13", why: &why "up to Talos 1.13, both write the same containerd file; use the containerd recipe to combine them"}
  - {with: containerd, until: "1.13", why: *why}
  - {with: nvidia-default-runtime, until: "1.13", why: *why}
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
                  sandbox_image = {{ quote .image }}
  - since: "1.8"
    until: "1.13"
    text: |
      machine:
        files:
          - path: /etc/cri/conf.d/20-customization.part
            op: create
            content: |
              [plugins]
                [plugins."io.containerd.cri.v1.images".pinned_images]
                  sandbox = {{ quote .image }}
  - since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: CRICustomizationConfig
      name: pause-image
      content: |
        [plugins."io.containerd.cri.v1.images".pinned_images]
          sandbox = {{ quote .image }}
notes:
  - text: |
      {{ if since "1.14" }}containerd is restarted when the config is applied; pods keep their old image until they are recreated.
      {{- else }}Reboot the node to apply it.{{ end }}
      Verify: talos-manager node containers NODE
