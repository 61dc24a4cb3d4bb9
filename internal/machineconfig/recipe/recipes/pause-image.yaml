name: pause-image
title: Pause image
group: system
description: |
  Takes the image that holds a pod's namespaces from another place, for clusters without the internet. A registry mirror
  of registry.k8s.io does it too, and needs no new image at each upgrade.
traps:
  - Kubernetes cannot set this image; it is a setting of containerd.
  - Until Talos 1.13 all settings of containerd are one file and a reboot applies it. To set several things there use the
    recipe containerd.
  - With containerd 2 (Talos 1.8) the setting has another name; the patch of an older guide is ignored without a word.
parameters:
  - name: image
    type: string
    default: registry.k8s.io/pause:3.10
    help: Image with tag or digest.
    pattern: '[a-z0-9][A-Za-z0-9._/:-]*(:[A-Za-z0-9._-]+|@sha256:[0-9a-f]{64})'
    write: write an image like registry.example.com/pause:3.10
example: {image: "registry.k8s.io/pause:3.8"}
conflicts:
  - {with: containerd-metrics, until: "1.13", why: &why "until Talos 1.13 both write the same file of containerd, and a node takes one; the recipe containerd does both"}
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
      {{ if since "1.14" }}containerd is restarted when the config is applied; pods keep their old image until they are made anew.
      {{- else }}Reboot the node to apply it.{{ end }}
      See it: talos-manager node containers NODE
