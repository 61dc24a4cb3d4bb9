name: manager-logs
title: Send logs to Talos Manager
group: logs
description: |
  Sends Talos service and kernel logs to the manager, tagged with cluster and node. The manager keeps them across reboots, and you can
  search all nodes. Pod logs are not included. Requires the manager's node-logs-listen setting.
traps:
  - Traffic is unencrypted. Use the manager's private address, and restrict access to the port.
  - While the manager is down, a node buffers the last megabyte per service and sends it later.
  - With a second destination, a line counts as sent once either receives it. Lines that the manager misses while down are not resent.
  - A service that logs a line of more than 64 KiB sends nothing more until the next boot of its node.
parameters:
  - name: manager
    type: url
    schemes: [tcp, udp]
    port: true
    required: true
    help: Manager address and port, as in node-logs-listen. UDP drops lines under load.
    write: use a URL like tcp://10.0.0.2:5044/
  - name: kernel
    type: bool
    default: true
    help: Also send the kernel log.
  - name: early
    type: bool
    help: Send the kernel log from early boot, using a kernel argument in the schematic.
checks:
  - parameter: early
    text: '{{ if and .early (not .kernel) }}the kernel log is not sent | also enable kernel{{ end }}'
  - parameter: manager
    text: '{{ if and .early (has .manager "$") }}a kernel argument cannot contain variables | specify a literal address, or disable early{{ end }}'
example: {manager: "tcp://10.0.0.2:5044/"}
patches:
  - text: |
      machine:
        logging:
          destinations:
            - endpoint: {{ quote .manager }}
              format: json_lines
              {{- if since "1.7" }}
              extraTags:
                node: ${cluster_name}/${hostname}
              {{- end }}
      {{- if .kernel }}
      ---
      apiVersion: v1alpha1
      kind: KmsgLogConfig
      name: talos-manager
      url: {{ quote .manager }}
      {{- end }}
kernelArgs:
  - text: '{{ if .early }}talos.logging.kernel={{ .manager }}{{ end }}'
notes:
  - text: |
      Verify: talos-manager log search --follow
  - text: |
      {{ if .early -}}
      Upgrade running nodes to their current version to apply the kernel arguments.
      {{- end }}
