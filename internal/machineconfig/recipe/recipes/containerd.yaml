name: containerd
title: containerd settings
group: system
description: |
  Configures containerd's metrics, pause image, default runtime and custom settings together. Up to Talos 1.13 they share one file, so
  the individual recipes would overwrite each other.
traps:
  - Up to Talos 1.13, this requires a reboot. From 1.14, containerd restarts automatically and pods keep running.
  - Custom settings are TOML for containerd 1.7 (up to Talos 1.7) or 2 (from Talos 1.8). Unknown settings are ignored, and invalid TOML
    prevents containerd from starting.
parameters:
  - name: metrics
    type: string
    help: Metrics address and port, like 0.0.0.0:11234. Disabled if empty.
    pattern: '([A-Za-z0-9.-]*|\[[0-9a-fA-F:]+\]):[0-9]{1,5}'
    write: use address:port, like 0.0.0.0:11234
  - name: pause_image
    type: string
    help: Pause container image. Uses the Talos default if empty.
    pattern: '[a-z0-9][A-Za-z0-9._/:-]*(:[A-Za-z0-9._-]+|@sha256:[0-9a-f]{64})'
    write: use an image like registry.example.com/pause:3.10
  - name: default_runtime
    type: string
    help: Default runtime for pods, like nvidia. Uses runc if empty.
    pattern: '[a-z0-9][a-z0-9-]*'
    write: use the name of a runtime, like nvidia
  - name: extra
    type: text
    help: Additional settings as TOML. Use $${ for a literal ${.
checks:
  - parameter: metrics
    text: '{{ if not (or .metrics .pause_image .default_runtime .extra) }}nothing would be set | specify at least one of metrics, pause_image, default_runtime and extra{{ end }}'
conflicts:
  - {with: containerd-metrics, until: "1.13", why: &why "up to Talos 1.13, both write the same containerd file; use the containerd recipe to combine them"}
  - {with: pause-image, until: "1.13", why: *why}
  - {with: nvidia-default-runtime, until: "1.13", why: *why}
example: {metrics: "0.0.0.0:11234", pause_image: "registry.k8s.io/pause:3.8"}
patches:
  - until: "1.13"
    text: |
      {{- define "toml" -}}
      {{- if .metrics }}[metrics]
        address = {{ quote .metrics }}
      {{ end }}
      {{- if .pause_image }}{{ if since "1.8" }}[plugins."io.containerd.cri.v1.images".pinned_images]
        sandbox = {{ quote .pause_image }}
      {{ else }}[plugins."io.containerd.grpc.v1.cri"]
        sandbox_image = {{ quote .pause_image }}
      {{ end }}{{ end }}
      {{- if .default_runtime }}{{ if since "1.8" }}[plugins."io.containerd.cri.v1.runtime".containerd]
      {{- else }}[plugins."io.containerd.grpc.v1.cri".containerd]
      {{- end }}
        default_runtime_name = {{ quote .default_runtime }}
      {{ end }}
      {{- .extra }}
      {{- end }}
      machine:
        files:
          - path: /etc/cri/conf.d/20-customization.part
            op: create
            content: {{ literal 8 (include "toml" .) }}
  - since: "1.14"
    text: |
      {{- define "toml" -}}
      {{- if .metrics }}[plugins."io.containerd.server.v1.metrics"]
        address = {{ quote .metrics }}
      {{ end }}
      {{- if .pause_image }}[plugins."io.containerd.cri.v1.images".pinned_images]
        sandbox = {{ quote .pause_image }}
      {{ end }}
      {{- if .default_runtime }}[plugins."io.containerd.cri.v1.runtime".containerd]
        default_runtime_name = {{ quote .default_runtime }}
      {{ end }}
      {{- .extra }}
      {{- end }}
      apiVersion: v1alpha1
      kind: CRICustomizationConfig
      name: containerd
      content: {{ literal 2 (include "toml" .) }}
notes:
  - text: |
      {{ if since "1.14" }}containerd is restarted when the config is applied.{{ else }}Reboot the node to apply it.{{ end }}
      Verify: talosctl read /etc/cri/conf.d/cri.toml
