name: node-labels
title: Node labels
group: kubernetes
description: |
  Labels the Kubernetes nodes of these servers. Add the patch to the relevant role, config or server layer. The default labels of
  control plane nodes are kept.
traps:
  - Workers cannot self-assign node-role.kubernetes.io, node-restriction.kubernetes.io or most other kubernetes.io labels
    (NodeRestriction admission plugin). Use a Talos Manager rule, which has admin permissions.
  - Removing the patch removes the labels.
parameters:
  - name: labels
    type: map
    required: true
    key: '([a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?/)?[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?'
    pattern: '([A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?)?'
    help: Labels and their values; values may be empty.
    write: use key=value, one per line; values may contain letters, digits, dots, underscores and hyphens
  - name: control_planes
    type: bool
    help: Apply only to control plane nodes, which can set any label.
checks:
  - parameter: labels
    text: |
      {{- if not .control_planes }}{{ range .labels }}
      {{- if or (prefix .Key "node-role.kubernetes.io/") (prefix .Key "node-restriction.kubernetes.io/") }}workers cannot self-assign {{ .Key }} | use a label rule, or set control_planes to target only control planes{{ end }}
      {{- end }}{{ end }}
example: {labels: {example.com/rack: r13a25}}
patches:
  - until: "1.13"
    text: |
      {{- if not .control_planes }}
      machine:
        nodeLabels:
          {{- range .labels }}
          {{ quote .Key }}: {{ quote .Value }}
          {{- end }}
      {{- end }}
  - role: controlplane
    until: "1.13"
    text: |
      {{- if .control_planes }}
      machine:
        nodeLabels:
          {{- range .labels }}
          {{ quote .Key }}: {{ quote .Value }}
          {{- end }}
      {{- end }}
  - since: "1.14"
    text: |
      {{- if not .control_planes }}
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      labels:
        {{- range .labels }}
        {{ quote .Key }}: {{ quote .Value }}
        {{- end }}
      {{- end }}
  - role: controlplane
    since: "1.14"
    text: |
      {{- if .control_planes }}
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      labels:
        {{- range .labels }}
        {{ quote .Key }}: {{ quote .Value }}
        {{- end }}
      {{- end }}
