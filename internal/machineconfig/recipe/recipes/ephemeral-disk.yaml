name: ephemeral-disk
title: EPHEMERAL on a disk of its own, or smaller
group: disks
since: "1.8"
description: |
  Puts the EPHEMERAL volume (images, logs, pod data, and etcd unless it has a volume of its own) on another disk than the
  system, or on an md RAID array. For a single server rather set the EPHEMERAL disk in its assignment; the recipe is for
  many servers that share a rule. With max_size alone it stays on the system disk, and leaves the rest to other volumes.
traps:
  - It counts when the volume is made. On a running node it changes nothing until EPHEMERAL is wiped, which loses all
    that is on it. Before Talos 1.12 a wiped partition keeps its disk and size, so install the node again.
  - Device names change between boots, NVMe ones often. Choose by WWID or by the array's UUID.
  - Before Talos 1.14 arrays are not made by Talos. Make them in the rescue system first. From 1.14 the raid-array recipe
    makes them.
  - An expression that matches no disk keeps the node from starting Kubernetes; one that matches several takes any of them.
parameters:
  - name: wwid
    type: string
    help: WWID of the disk, as talos-manager server show prints it.
    pattern: '[A-Za-z0-9._:-]+'
    write: write a WWID like eui.002538b321c5527c or naa.5002538f31234567
  - name: md_uuid
    type: string
    since: "1.10"
    help: UUID of an md array, as mdadm --detail shows it.
    pattern: '[0-9a-f]{8}(:[0-9a-f]{8}){3}'
    write: write four groups of eight hexadecimal digits with colons, like 0a1b2c3d:4e5f6071:8293a4b5:c6d7e8f9
  - name: md_name
    type: string
    since: "1.10"
    help: Name of an md array, as the raid-array recipe has it.
    pattern: '[A-Za-z0-9_-]{1,32}'
    write: write letters, digits, hyphens and underscores, 32 at most
  - name: match
    type: disk
    help: Instead of these, an expression of your own (CEL) over disk and system_disk.
  - name: min_size
    type: string
    default: 10GB
    help: Smallest size; no disk that is smaller is taken.
    pattern: '[0-9]+(\.[0-9]+)?(B|[kKMGT]B|[KMGT]iB)'
    write: write a size like 10GB
  - name: max_size
    type: string
    help: Largest size; the whole disk where empty.
    pattern: '[0-9]+(\.[0-9]+)?(B|[kKMGT]B|[KMGT]iB)'
    write: write a size like 100GiB
checks:
  - parameter: wwid
    text: |
      {{- $n := 0 }}{{ range list .wwid .md_uuid .md_name .match }}{{ if . }}{{ $n = add $n 1 }}{{ end }}{{ end }}
      {{- if and (eq $n 0) (not .max_size) }}nothing says which disk | write one of wwid, match{{ if since "1.10" }}, md_uuid, md_name{{ end }}{{ end }}
      {{- if gt $n 1 }}several parameters say which disk | write only one of wwid, md_uuid, md_name and match{{ end }}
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
      On nodes that run already, apply the config and wipe EPHEMERAL to move or shrink it:
      talos-manager server reset NAME --volumes EPHEMERAL. On a control plane node this is its etcd member too.
