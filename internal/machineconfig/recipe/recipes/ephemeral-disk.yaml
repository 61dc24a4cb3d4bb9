name: ephemeral-disk
title: EPHEMERAL disk and size
group: disks
since: "1.8"
description: |
  Puts the EPHEMERAL volume (images, logs, pod data, and etcd unless it has its own volume) on a non-system disk or an md RAID array.
  For a single server, set the EPHEMERAL disk in its assignment instead; this recipe is for many servers that share a rule. With only
  max_size, it stays on the system disk and leaves the remaining space to other volumes.
traps:
  - Takes effect when the volume is created. A running node is unchanged until you wipe EPHEMERAL, which deletes its data. Before Talos
    1.12, a wiped partition keeps its disk and size, so reinstall the node.
  - Device names change between boots, especially with NVMe. Select by WWID or array UUID.
  - Before Talos 1.14, create arrays in the rescue system first. From 1.14, use the raid-array recipe.
  - If the expression matches no disk, Kubernetes does not start on the node. If it matches several, any of them may be used.
parameters:
  - name: wwid
    type: string
    help: WWID of the disk, as talos-manager server show prints it.
    pattern: '[A-Za-z0-9._:-]+'
    write: use a WWID like eui.002538b321c5527c or naa.5002538f31234567
  - name: md_uuid
    type: string
    since: "1.10"
    help: UUID of an md array, as mdadm --detail shows it.
    pattern: '[0-9a-f]{8}(:[0-9a-f]{8}){3}'
    write: use four groups of eight hexadecimal digits with colons, like 0a1b2c3d:4e5f6071:8293a4b5:c6d7e8f9
  - name: md_name
    type: string
    since: "1.10"
    help: Name of an md array from the raid-array recipe.
    pattern: '[A-Za-z0-9_-]{1,32}'
    write: use letters, digits, hyphens and underscores, 32 at most
  - name: match
    type: disk
    help: Alternatively, a custom CEL expression over disk and system_disk.
  - name: min_size
    type: string
    default: 10GB
    help: Minimum size. Smaller disks are skipped.
    pattern: '[0-9]+(\.[0-9]+)?(B|[kKMGT]B|[KMGT]iB)'
    write: use a size like 10GB
  - name: max_size
    type: string
    help: Maximum size. Defaults to the whole disk.
    pattern: '[0-9]+(\.[0-9]+)?(B|[kKMGT]B|[KMGT]iB)'
    write: use a size like 100GiB
checks:
  - parameter: wwid
    text: |
      {{- $n := 0 }}{{ range list .wwid .md_uuid .md_name .match }}{{ if . }}{{ $n = add $n 1 }}{{ end }}{{ end }}
      {{- if and (eq $n 0) (not .max_size) }}no disk selected | specify one of wwid, match{{ if since "1.10" }}, md_uuid, md_name{{ end }}{{ end }}
      {{- if gt $n 1 }}several parameters select a disk | specify only one of wwid, md_uuid, md_name and match{{ end }}
example: {wwid: eui.002538b321c5527c}
patches:
  - text: |
      {{- $match := or .match "system_disk" }}
      {{- if .wwid }}{{ $match = print "disk.wwid == " (quote .wwid) }}{{ end }}
      {{- if .md_uuid }}{{ $match = print (quote (print "/dev/disk/by-id/md-uuid-" .md_uuid)) " in disk.symlinks" }}{{ end }}
      {{- if .md_name }}{{ $match = print (quote (print "/dev/disk/by-id/md-name-" .md_name)) " in disk.symlinks" }}{{ end }}
      apiVersion: v1alpha1
      kind: VolumeConfig
      name: EPHEMERAL
      provisioning:
        diskSelector:
          match: {{ quote $match }}
        minSize: {{ .min_size }}
        {{- if .max_size }}
        maxSize: {{ .max_size }}
        {{- end }}
        grow: true
notes:
  - text: |
      On running nodes, apply the config and wipe EPHEMERAL to move or shrink it:
      talos-manager server reset NAME --volumes EPHEMERAL. On a control plane node this also wipes its etcd member.
