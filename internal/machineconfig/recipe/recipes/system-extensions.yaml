name: system-extensions
title: System extensions
group: system
description: |
  Adds drivers, firmware and services to Talos' root file system: processor microcode, iSCSI, gVisor, guest agents and
  others. They belong into the image, so this recipe gives a schematic and no patch.
traps:
  - They come with an install or upgrade only. Upgrade nodes that run already, to the version they have.
  - machine.install.extensions, as older guides have it, is deprecated, and refused by a strict check.
  - Each Talos version has its own list of extensions, and some change their names. Look at the list before an upgrade.
parameters:
  - name: extensions
    type: list
    required: true
    help: Names as the Image Factory lists them.
    pattern: '[a-z0-9][a-z0-9-]*/[a-z0-9][a-z0-9._-]*'
    write: write names like siderolabs/intel-ucode, one a line
example: {extensions: [siderolabs/gvisor, siderolabs/intel-ucode]}
extensions:
  - text: |
      {{ range .extensions }}{{ . }}
      {{ end }}
notes:
  - text: |
      Put the extensions into the schematic, then install or upgrade the servers with it. See them: talos-manager node system NODE
