name: system-extensions
title: System extensions
group: system
description: |
  Adds drivers, firmware and services to the Talos root file system, such as CPU microcode, iSCSI, gVisor and guest agents. Extensions
  are part of the image, so this recipe produces a schematic, not a patch.
traps:
  - Extensions take effect only at an install or upgrade. Upgrade running nodes to their current version.
  - machine.install.extensions, which older guides use, is deprecated and fails strict validation.
  - Available extensions and their names vary by Talos version. Check the list before an upgrade.
parameters:
  - name: extensions
    type: list
    required: true
    help: Names as the Image Factory lists them.
    pattern: '[a-z0-9][a-z0-9-]*/[a-z0-9][a-z0-9._-]*'
    write: use names like siderolabs/intel-ucode, one per line
example: {extensions: [siderolabs/gvisor, siderolabs/intel-ucode]}
extensions:
  - text: |
      {{ range .extensions }}{{ . }}
      {{ end }}
notes:
  - text: |
      Add the extensions to the schematic, then install or upgrade the servers with it. Verify: talos-manager node system NODE
