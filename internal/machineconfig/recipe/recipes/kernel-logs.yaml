name: kernel-logs
title: Kernel log forwarding
group: logs
description: |
  Sends the kernel log to a collector as JSON lines. It includes Talos boot messages and the causes of crashes.
traps:
  - Traffic is unencrypted. Send to an address in the private network.
  - By default, forwarding starts when the config is read. early adds a kernel argument that starts it as soon as the network is up,
    but takes effect only at the next install or upgrade.
  - A hostname must resolve outside the cluster. Prefer an IP address.
parameters:
  - name: destination
    type: url
    schemes: [tcp, udp]
    port: true
    required: true
    help: Collector URL.
    write: use a URL like tcp://10.0.0.9:5044/ or udp://10.0.0.9:5044/
  - name: name
    type: string
    default: remote-log
    help: Name of this destination, if you use several.
    pattern: '[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?'
    write: use a name of a-z, 0-9 and hyphens
  - name: early
    type: bool
    help: Forward from early boot, using a kernel argument in the schematic.
checks:
  - parameter: destination
    text: '{{ if and .early (has .destination "$") }}a kernel argument cannot contain variables | specify a literal address, or disable early{{ end }}'
example: {destination: "tcp://host:5044/"}
patches:
  - text: |
      apiVersion: v1alpha1
      kind: KmsgLogConfig
      name: {{ quote .name }}
      url: {{ quote .destination }}
kernelArgs:
  - text: '{{ if .early }}talos.logging.kernel={{ .destination }}{{ end }}'
notes:
  - text: |
      {{ if .early -}}
      Upgrade running nodes to their current version to apply the kernel arguments.
      {{- end }}
