name: manager-mirror
title: Images through Talos Manager
group: registries
description: |
  Makes nodes pull the images of containers through the manager, which fetches each once and keeps it. Saves time and rate limits, and
  helps when a registry does not answer. Image names stay as they are. The manager has to run with the setting mirror-listen.
traps:
  - While the manager is down, nodes ask the registries themselves, unless skip_fallback is on.
  - The manager logs in to registries with the setting mirror-logins. Each node can then pull what these logins can, and so can its pods.
  - Over http anybody in between can read images, and change what a tag means. Use a private network, or https.
  - An image whose tag was moved comes a minute later.
parameters:
  - name: manager
    type: url
    schemes: [http, https]
    required: true
    help: Address and port of the manager, as mirror-listen has it.
    write: write a URL like http://10.0.0.2:5000
  - name: registries
    type: list
    default: [docker.io, ghcr.io, gcr.io, quay.io, registry.k8s.io, factory.talos.dev]
    help: Registries whose images come through the manager, as its setting mirror-registries has them.
    pattern: '[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:[0-9]{1,5})?'
    write: write registries like docker.io, one a line
  - name: ca
    type: certificates
    help: Certificate of the authority that signed the manager's, where it is not a public one.
  - name: skip_fallback
    type: bool
    since: "1.9"
    help: Never ask the registries themselves.
checks:
  - parameter: ca
    text: '{{ if and .ca (prefix .manager "http://") }}the URL is not https | leave it out, or write an https:// URL{{ end }}'
  - parameter: manager
    text: '{{ if and .ca (has .manager "${") }}it cannot hold variables with a certificate | write the URL itself{{ end }}'
conflicts:
  - with: registry-mirrors
    why: both say where images of the same registries come from, and endpoints add up
  - with: harbor-mirror
    why: both say where images of the same registries come from, and endpoints add up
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
      See what comes: talos-manager registry-cache status
