name: sysctls
title: Sysctls
group: system
description: |
  Sets kernel parameters under /proc/sys. A common one is vm.max_map_count, which Elasticsearch and OpenSearch require.
traps:
  - Changes apply immediately, without a reboot. Removing one does not restore the old value until the next reboot.
  - These values override the Talos hardening defaults (KSPP).
parameters:
  - name: sysctls
    type: map
    required: true
    key: '[A-Za-z0-9_][A-Za-z0-9_./-]*'
    help: Parameters and their values.
    write: use name=value, one per line, like vm.max_map_count=262144
example: {sysctls: {vm.max_map_count: "262144"}}
patches:
  - until: "1.13"
    text: |
      machine:
        sysctls:
          {{- range .sysctls }}
          {{ quote .Key }}: {{ quote .Value }}
          {{- end }}
  - since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: SysctlConfig
      params:
        {{- range .sysctls }}
        {{ quote .Key }}: {{ quote .Value }}
        {{- end }}
