name: extension-service-config
title: Extension service config
group: system
since: "1.7"
description: |
  Sets the environment and a config file for an extension service, such as Tailscale, cloudflared or nut-client. Use it once per file.
traps:
  - Use the service name from talos-manager node services, without ext-.
  - A service that depends on configuration does not start until this config exists.
  - Nodes without the extension ignore it.
  - Anyone who can read the machine config can read the values.
parameters:
  - name: service
    type: string
    required: true
    help: Name of the extension service.
    pattern: '[a-z0-9-_]+'
    write: use a name like tailscale, without the ext- prefix
  - name: environment
    type: map
    secret: true
    key: '[A-Za-z_][A-Za-z0-9_]*'
    help: Environment variables; their values are never shown.
    write: use NAME=value, one per line
  - name: mount_path
    type: string
    help: Path of the config file in the service's own file system.
    pattern: '/[^ ]+'
    write: use an absolute path, like /etc/nut/upsmon.conf
  - name: content
    type: text
    secret: true
    help: Content of the config file; it is never shown. Use $${ for a literal ${.
checks:
  - parameter: environment
    text: '{{ if and (not .environment) (not .content) }}nothing would be set | specify environment variables, or content with its mount_path{{ end }}'
  - parameter: mount_path
    text: '{{ if and .content (not .mount_path) }}required with content | specify the path of the file in the service{{ end }}'
  - parameter: content
    text: '{{ if and .mount_path (not .content) }}a value is required | specify the file content{{ end }}'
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
      Check the service: talos-manager node services NODE; talos-manager node logs NODE ext-{{ .service }}
