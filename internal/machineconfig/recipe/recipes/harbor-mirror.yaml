name: harbor-mirror
title: Harbor pull-through cache
group: registries
description: |
  Pulls images from several registries through the proxy projects of one Harbor instance.
traps:
  - Harbor needs one proxy project per registry, all with the same name prefix. Create them first.
  - Harbor has the project in its path, so the path must not be changed; the recipe sets overridePath.
  - While Harbor is down, nodes pull from the upstream registries unless skip_fallback is set.
  - A Harbor that runs in the same cluster cannot serve the images that the cluster needs to start.
parameters:
  - name: url
    type: url
    schemes: [https, http]
    required: true
    help: Harbor URL.
  - name: registries
    type: list
    default: [docker.io, ghcr.io, gcr.io, registry.k8s.io]
    help: Registries that have a proxy project.
    pattern: '[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:[0-9]{1,5})?'
    write: use registries like docker.io, one per line
  - name: project_prefix
    type: string
    default: proxy-
    help: Project name prefix, followed by the registry name.
    pattern: '[a-z0-9._-]*'
    write: use lower-case letters, digits, dots, hyphens and underscores
  - name: username
    type: string
    help: Username, for private projects.
  - name: password
    type: secret
    help: Password for that user.
  - name: ca
    type: certificates
    help: CA certificate, if Harbor uses a private CA.
  - name: skip_fallback
    type: bool
    since: "1.9"
    help: Never fall back to the upstream registries.
checks:
  - parameter: password
    text: |
      {{- if and .username (not .password) }}a value is required | specify the password{{ end }}
      {{- if and .password (not .username) }}requires a username | specify username too{{ end }}
  - parameter: ca
    text: '{{ if and .ca (prefix .url "http://") }}the URL is not https | omit it, or use an https:// URL{{ end }}'
  - parameter: url
    text: '{{ if has .url "${" }}it cannot contain variables | specify a literal URL{{ end }}'
conflicts:
  - with: registry-mirrors
    why: both configure mirrors for the same registries, and endpoints are appended
  - with: manager-mirror
    why: both configure mirrors for the same registries, and endpoints are appended
example: {url: "http://harbor", username: admin, password: password}
patches:
  - until: "1.11"
    text: |
      machine:
        registries:
          mirrors:
            {{- range .registries }}
            {{ quote . }}:
              endpoints:
                - {{ quote (print (trim $.url) "/v2/" $.project_prefix .) }}
              overridePath: true
              {{- if $.skip_fallback }}
              skipFallback: true
              {{- end }}
            {{- end }}
          {{- if or .username .ca }}
          config:
            {{ quote (host .url) }}:
              {{- if .username }}
              auth:
                username: {{ quote .username }}
                password: {{ quote .password }}
              {{- end }}
              {{- if .ca }}
              tls:
                ca: {{ base64 .ca }}
              {{- end }}
          {{- end }}
  - since: "1.12"
    text: |
      {{- range .registries }}
      ---
      apiVersion: v1alpha1
      kind: RegistryMirrorConfig
      name: {{ quote . }}
      endpoints:
        - url: {{ quote (print (trim $.url) "/v2/" $.project_prefix .) }}
          overridePath: true
      {{- if $.skip_fallback }}
      skipFallback: true
      {{- end }}
      {{- end }}
      {{- if .username }}
      ---
      apiVersion: v1alpha1
      kind: RegistryAuthConfig
      name: {{ quote (host .url) }}
      username: {{ quote .username }}
      password: {{ quote .password }}
      {{- end }}
      {{- if .ca }}
      ---
      apiVersion: v1alpha1
      kind: RegistryTLSConfig
      name: {{ quote (host .url) }}
      ca: {{ literal 2 .ca }}
      {{- end }}
notes:
  - text: |
      Create the proxy projects in Harbor: {{ range $i, $r := .registries }}{{ if $i }}, {{ end }}{{ $.project_prefix }}{{ $r }}{{ end }}.
