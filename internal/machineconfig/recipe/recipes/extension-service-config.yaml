name: extension-service-config
title: Config of an extension service
group: system
since: "1.7"
description: |
  Gives an extension service (Tailscale, cloudflared, nut-client and others) its environment and a config file. Use it once
  for each file.
traps:
  - The name is that of the service without ext-, as talos-manager node services shows it.
  - A service with depends configuration waits until this is there; without it, it does not start.
  - Nodes without the extension ignore it.
  - Everybody who can read the machine config can read the values.
parameters:
  - name: service
    type: string
    required: true
    help: Name of the extension service.
    pattern: '[a-z0-9-_]+'
    write: write the name like tailscale, without ext- before it
  - name: environment
    type: map
    secret: true
    key: '[A-Za-z_][A-Za-z0-9_]*'
    help: Environment variables; their values are never shown.
    write: write NAME=value, one a line
  - name: mount_path
    type: string
    help: Path of the config file in the service's own file system.
    pattern: '/[^ ]+'
    write: write an absolute path, like /etc/nut/upsmon.conf
  - name: content
    type: text
    secret: true
    help: Content of the config file; it is never shown. Write $${ for a plain ${.
checks:
  - parameter: environment
    text: '{{ if and (not .environment) (not .content) }}nothing would be set | write environment variables, or content with its mount_path{{ end }}'
  - parameter: mount_path
    text: '{{ if and .content (not .mount_path) }}content needs it | write the path of the file in the service{{ end }}'
  - parameter: content
    text: '{{ if and .mount_path (not .content) }}it is missing | write what the file holds{{ end }}'
example: {service: nut-client, mount_path: /usr/local/etc/nut/upsmon.conf, content: "MONITOR ups@host 1 remote secret secondary\n"}
patches:
  - text: |
      apiVersion: v1alpha1
      kind: ExtensionServiceConfig
      name: {{ quote .service }}
      {{- if .content }}
      configFiles:
        - mountPath: {{ quote .mount_path }}
          content: {{ literal 6 .content }}
      {{- end }}
      {{- if .environment }}
      environment:
        {{- range .environment }}
        - {{ quote (print .Key "=" .Value) }}
        {{- end }}
      {{- end }}
notes:
  - text: |
      See the service: talos-manager node services NODE; talos-manager node logs NODE ext-{{ .service }}
