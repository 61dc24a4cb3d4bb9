name: cpu-governor
title: CPU governor
group: system
description: |
  Sets the CPU frequency governor. Linux often defaults to a power-saving governor, which significantly reduces the performance of
  dedicated (bare metal) servers.
traps:
  - A kernel argument takes effect at the next install or upgrade, not when the config is applied. Upgrading to the same version is
    enough. Verify with talos-manager node system NODE.
  - Talos 1.12 and later reject machine.install.extraKernelArgs, which older guides use. The schematic method works on every version.
  - The intel_pstate and amd_pstate drivers in active mode support only performance and powersave.
  - Cloud servers have no governor; the argument does nothing there, and method sysfs fails.
parameters:
  - name: governor
    type: enum
    default: performance
    help: Governor to use.
    values:
      - {value: performance, help: always the highest frequency}
      - {value: powersave, help: "the lowest frequency, or chosen by the CPU with intel_pstate"}
      - {value: schedutil, help: follows scheduler load}
      - {value: ondemand, help: scales up quickly under load}
      - {value: conservative, help: scales up slowly under load}
  - name: method
    type: enum
    default: schematic
    help: How to set it.
    values:
      - {value: schematic, help: "kernel argument in the image: for all CPUs, from the next install or upgrade"}
      - {value: sysfs, help: "applied immediately, without a reboot; requires the number of CPUs"}
      - {value: install, until: "1.11", help: "machine.install.extraKernelArgs, from the next upgrade"}
  - name: cpus
    type: int
    min: 1
    max: 1024
    help: Number of logical CPUs on these servers, for method sysfs.
checks:
  - parameter: cpus
    text: |
      {{ if eq .method "sysfs" }}
      {{ if not .cpus }}required for method sysfs | specify the number of logical CPUs, which all of these servers must have{{ end }}
      {{ if has .cpus "$" }}it cannot be a variable | specify the number of logical CPUs{{ end }}
      {{ end }}
example: {governor: performance}
patches:
  - until: "1.11"
    text: |
      {{- if eq .method "install" }}
      machine:
        install:
          # Not applied by the first install: upgrade the node, the same version is enough.
          extraKernelArgs:
            - {{ quote (print "cpufreq.default_governor=" .governor) }}
      {{- end }}
  - name: sysfs
    until: "1.13"
    text: |
      {{- if eq .method "sysfs" }}
      machine:
        sysfs:
          {{- range count .cpus }}
          devices.system.cpu.cpu{{ . }}.cpufreq.scaling_governor: {{ $.governor }}
          {{- end }}
      {{- end }}
  - name: sysfs
    since: "1.14"
    text: |
      {{- if eq .method "sysfs" }}
      apiVersion: v1alpha1
      kind: SysfsConfig
      params:
        {{- range count .cpus }}
        devices.system.cpu.cpu{{ . }}.cpufreq.scaling_governor: {{ $.governor }}
        {{- end }}
      {{- end }}
kernelArgs:
  - text: '{{ if eq .method "schematic" }}cpufreq.default_governor={{ .governor }}{{ end }}'
notes:
  - text: |
      {{ if ne .method "sysfs" -}}
      Upgrade running nodes to their current version to apply the kernel arguments.
      {{- end }}
  - text: |
      Verify: talos-manager node read NODE /sys/devices/system/cpu/cpu0/cpufreq/scaling_governor
