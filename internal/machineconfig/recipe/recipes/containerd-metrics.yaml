name: containerd-metrics
title: containerd metrics
group: system
description: |
  Exposes containerd metrics for Prometheus at /v1/metrics.
traps:
  - Anyone who can reach the port can read them. Listen on the private address, or enable the cluster's firewall, which opens the port
    only to nodes and pods.
  - Up to Talos 1.13, all containerd settings share one file and require a reboot. To combine settings, use the containerd recipe.
parameters:
  - name: address
    type: string
    default: 0.0.0.0:11234
    help: Address and port to listen on; ${private_ip}:11234 is the node's private one.
    pattern: '([A-Za-z0-9.-]*|\[[0-9a-fA-F:]+\]):[0-9]{1,5}'
    write: use address:port, like 0.0.0.0:11234
example: {address: "0.0.0.0:11234"}
conflicts: &one
  - {with: pause-image, until: "1.13", why: &why "up to Talos 1.13, both write the same containerd file; use the containerd recipe to combine them"}
  - {with: containerd, until: "1.13", why: *why}
  - {with: nvidia-default-runtime, until: "1.13", why: *why}
patches:
  - until: "1.13"
    text: |
      machine:
        files:
          - path: /etc/cri/conf.d/20-customization.part
            op: create
            content: |
              [metrics]
                address = {{ quote .address }}
  - since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: CRICustomizationConfig
      name: metrics
      content: |
        [plugins."io.containerd.server.v1.metrics"]
          address = {{ quote .address }}
notes:
  - text: |
      {{ if since "1.14" }}containerd is restarted when the config is applied; pods keep running.{{ else }}Reboot the node to apply it.{{ end }}
      Test it: curl http://NODE:11234/v1/metrics
