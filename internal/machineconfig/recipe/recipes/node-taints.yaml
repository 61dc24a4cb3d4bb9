name: node-taints
title: Node taints
group: kubernetes
description: |
  Taints the Kubernetes nodes of these servers, so that only pods with a matching toleration run there. Add the patch to the relevant
  role, config or server layer. The default taint of control plane nodes is kept.
traps:
  - Workers cannot change their own taints (NodeRestriction admission plugin) and get them only when they join. For running nodes, use
    a Talos Manager rule or kubectl taint.
  - Every workload on these nodes needs a toleration, including storage and monitoring.
parameters:
  - name: taints
    type: map
    required: true
    key: '([a-z0-9]([a-z0-9.-]{0,251}[a-z0-9])?/)?[A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?'
    pattern: '([A-Za-z0-9]([A-Za-z0-9_.-]{0,61}[A-Za-z0-9])?:|:)?(NoSchedule|PreferNoSchedule|NoExecute)'
    help: Taints, like role=database:NoSchedule, or dedicated=NoSchedule without a value.
    write: use key=value:Effect, one per line; effects are NoSchedule, PreferNoSchedule and NoExecute
  - name: control_planes
    type: bool
    help: Apply only to control plane nodes, which can change their taints at any time.
example: {taints: {role: "database:NoSchedule"}}
patches:
  - name: workers
    role: worker
    until: "1.13"
    text: |
      {{- if not .control_planes }}
      machine:
        kubelet:
          extraConfig:
            registerWithTaints: # given when the node joins; a worker may not do it later
              {{- range .taints }}
              {{- $parts := split .Value ":" }}
              - key: {{ quote .Key }}
                {{- if gt (len $parts) 1 }}
                value: {{ quote (index $parts 0) }}
                {{- end }}
                effect: {{ last $parts }}
              {{- end }}
      {{- end }}
  - name: control-planes
    role: controlplane
    until: "1.13"
    text: |
      machine:
        nodeTaints:
          {{- range .taints }}
          {{ quote .Key }}: {{ quote .Value }}
          {{- end }}
  - name: workers
    role: worker
    since: "1.14"
    text: |
      {{- if not .control_planes }}
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      taints:
        {{- range .taints }}
        {{ quote .Key }}: {{ quote .Value }}
        {{- end }}
      {{- end }}
  - name: control-planes
    role: controlplane
    since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      taints:
        {{- range .taints }}
        {{ quote .Key }}: {{ quote .Value }}
        {{- end }}
notes:
  - text: |
      {{ if not .control_planes -}}
      Running workers keep their taints. Taint them once:{{ range .taints }} kubectl taint node NODE {{ .Key }}{{ if has .Value ":" }}={{ else }}:{{ end }}{{ .Value }};{{ end }}
      {{- end }}
