name: manager-mirror
title: Talos Manager registry cache
group: registries
description: |
  Pulls container images through the manager, which downloads each once and caches it. This speeds up pulls, avoids rate limits and
  helps during registry outages. Image names are unchanged. Requires the manager's mirror-listen setting.
traps:
  - While the manager is down, nodes pull from the upstream registries unless skip_fallback is set.
  - The manager authenticates with the mirror-logins setting. All nodes and their pods can pull whatever those credentials allow.
  - Over http, anyone on the network path can read images and redirect tags. Use a private network or https.
  - A moved tag takes a minute to update.
parameters:
  - name: manager
    type: url
    schemes: [http, https]
    required: true
    help: Manager address and port, as in mirror-listen.
    write: use a URL like http://10.0.0.2:5000
  - name: registries
    type: list
    default: [docker.io, ghcr.io, gcr.io, quay.io, registry.k8s.io, factory.talos.dev]
    help: Registries to pull through the manager, as in its mirror-registries setting.
    pattern: '[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:[0-9]{1,5})?'
    write: use registries like docker.io, one per line
  - name: ca
    type: certificates
    help: CA certificate, if the manager uses a private CA.
  - name: skip_fallback
    type: bool
    since: "1.9"
    help: Never fall back to the upstream registries.
checks:
  - parameter: ca
    text: '{{ if and .ca (prefix .manager "http://") }}the URL is not https | omit it, or use an https:// URL{{ end }}'
  - parameter: manager
    text: '{{ if and .ca (has .manager "${") }}it cannot contain variables with a certificate | specify a literal URL{{ end }}'
conflicts:
  - with: registry-mirrors
    why: both configure mirrors for the same registries, and endpoints are appended
  - with: harbor-mirror
    why: both configure mirrors for the same registries, and endpoints are appended
example: {manager: "http://10.0.0.2:5000"}
patches:
  - until: "1.11"
    text: |
      machine:
        registries:
          mirrors:
            {{- range .registries }}
            {{ quote . }}:
              endpoints:
                - {{ quote (trim $.manager) }}
              {{- if $.skip_fallback }}
              skipFallback: true
              {{- end }}
            {{- end }}
          {{- if .ca }}
          config:
            {{ quote (host .manager) }}:
              tls:
                ca: {{ base64 .ca }}
          {{- end }}
  - since: "1.12"
    text: |
      {{- range .registries }}
      ---
      apiVersion: v1alpha1
      kind: RegistryMirrorConfig
      name: {{ quote . }}
      endpoints:
        - url: {{ quote (trim $.manager) }}
      {{- if $.skip_fallback }}
      skipFallback: true
      {{- end }}
      {{- end }}
      {{- if .ca }}
      ---
      apiVersion: v1alpha1
      kind: RegistryTLSConfig
      name: {{ quote (host .manager) }}
      ca: {{ literal 2 .ca }}
      {{- end }}
notes:
  - text: |
      Verify: talos-manager registry-cache status
