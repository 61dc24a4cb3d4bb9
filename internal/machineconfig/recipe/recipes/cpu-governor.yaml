name: cpu-governor
title: CPU governor
group: system
description: |
  Keeps the processors at the speed you pay for. Linux often starts with a governor that saves power, which costs
  dedicated servers a good part of their performance.
traps:
  - A kernel argument applies from the next install or upgrade on, not when the config is applied. An upgrade to the
    same version is enough. See what is in force with talos-manager node system NODE.
  - machine.install.extraKernelArgs, as older guides have it, is refused since Talos 1.12; there the argument belongs
    into the schematic, which works on every version.
  - With the drivers intel_pstate and amd_pstate in active mode only performance and powersave exist.
  - Cloud servers have no governor; the argument does nothing there, and method sysfs fails.
parameters:
  - name: governor
    type: enum
    default: performance
    help: What to set.
    values:
      - {value: performance, help: always the highest frequency}
      - {value: powersave, help: "the lowest, or what the processor itself thinks best with intel_pstate"}
      - {value: schedutil, help: as the scheduler sees the load}
      - {value: ondemand, help: up quickly when there is load}
      - {value: conservative, help: up slowly when there is load}
  - name: method
    type: enum
    default: schematic
    help: How to set it.
    values:
      - {value: schematic, help: "kernel argument in the image: for all processors, from the next install or upgrade on"}
      - {value: sysfs, help: "written while the node runs, at once and without reboot; needs the number of processors"}
      - {value: install, until: "1.11", help: "machine.install.extraKernelArgs, from the next upgrade on"}
  - name: cpus
    type: int
    min: 1
    max: 1024
    help: For method sysfs, the number of logical processors of these servers.
checks:
  - parameter: cpus
    text: |
      {{ if eq .method "sysfs" }}
      {{ if not .cpus }}method sysfs needs it | write the number of logical processors, which all of these servers must have{{ end }}
      {{ if has .cpus "$" }}it cannot be a variable | write the number of logical processors{{ end }}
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
      Upgrade nodes that run already, to the version they have: kernel arguments change only then.
      {{- end }}
  - text: |
      See what is in force: talos-manager node read NODE /sys/devices/system/cpu/cpu0/cpufreq/scaling_governor
