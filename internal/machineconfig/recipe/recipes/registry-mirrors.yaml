name: registry-mirrors
title: Registry mirrors
group: registries
description: |
  Pulls images through nearby caches without changing image names. This speeds up pulls, avoids rate limits and allows air-gapped
  installs.
traps:
  - If a mirror is down, nodes pull from the upstream registry unless skip_fallback is set.
  - The mirror sees and serves your images. Over http, anyone on the network path can modify them.
  - Talos pulls from docker.io, registry.k8s.io, gcr.io, ghcr.io and, from 1.14, factory.talos.dev. List each one to mirror.
  - A registry's endpoints are tried in order.
parameters:
  - name: mirrors
    type: map
    required: true
    key: '\*|[A-Za-z0-9]([A-Za-z0-9.-]*[A-Za-z0-9])?(:[0-9]{1,5})?'
    help: Space-separated mirrors for each registry; * matches all registries.
    pattern: 'https?://[^ ]+( +https?://[^ ]+)*'
    write: use registry=URL, one per line, like docker.io=http://10.5.0.1:5000
  - name: override_path
    type: bool
    help: Use URL paths as is, without appending /v2. Required if a mirror has a path, as in Harbor.
  - name: skip_fallback
    type: bool
    since: "1.9"
    help: Never fall back to the upstream registry.
example:
  mirrors:
    docker.io: http://10.5.0.1:5000
    gcr.io: http://10.5.0.1:5003
    ghcr.io: http://10.5.0.1:5004
    registry.k8s.io: http://10.5.0.1:5001
conflicts:
  - with: harbor-mirror
    why: both configure mirrors for the same registries, and endpoints are appended
  - with: manager-mirror
    why: both configure mirrors for the same registries, and endpoints are appended
patches:
  - until: "1.11"
    text: |
      machine:
        registries:
          mirrors:
            {{- range .mirrors }}
            {{ quote .Key }}:
              endpoints:
                {{- range fields .Value }}
                - {{ quote . }}
                {{- end }}
              {{- if $.override_path }}
              overridePath: true
              {{- end }}
              {{- if $.skip_fallback }}
              skipFallback: true
              {{- end }}
            {{- end }}
  - since: "1.12"
    text: |
      {{- range .mirrors }}
      ---
      apiVersion: v1alpha1
      kind: RegistryMirrorConfig
      name: {{ quote .Key }}
      endpoints:
        {{- range fields .Value }}
        - url: {{ quote . }}
          {{- if $.override_path }}
          overridePath: true
          {{- end }}
        {{- end }}
      {{- if $.skip_fallback }}
      skipFallback: true
      {{- end }}
      {{- end }}
