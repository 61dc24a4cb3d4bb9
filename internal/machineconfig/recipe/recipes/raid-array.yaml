name: raid-array
title: "md RAID: mirror two disks"
group: disks
since: "1.14"
description: |
  Creates a software RAID 1 array for data: a user volume, or EPHEMERAL (pass the array's name to the ephemeral-disk recipe).
traps:
  - Before Talos 1.14, create arrays with mdadm in the rescue system.
  - The disks must be empty. The system disk and its partitions are never used.
  - Every matching disk becomes a member, even if added later. Match by WWID if servers have other disks.
  - Removing the patch does not destroy the array; talosctl wipe md does.
  - Talos does not replace a failed member automatically.
parameters:
  - name: array
    type: string
    required: true
    help: Name of the array; it appears as /dev/disk/by-id/md-name-NAME.
    pattern: '[A-Za-z0-9_-]{1,32}'
    write: use letters, digits, hyphens and underscores, 32 at most
  - name: wwids
    type: list
    help: WWIDs of the members.
    pattern: '[A-Za-z0-9._:-]+'
    write: use WWIDs like eui.002538b321c5527c, one per line
  - name: match
    type: member
    help: Instead of WWIDs, an expression (CEL) over disk and volume that matches the members.
  - name: metadata
    type: enum
    default: "1.2"
    help: Array metadata format.
    values:
      - {value: "1.2", help: at the start of the disks; for data}
      - {value: "1.0", help: at the end of the disks; required to boot from the array}
checks:
  - parameter: wwids
    text: |
      {{- if and (not .wwids) (not .match) }}no disks selected | specify the WWIDs of at least two, or an expression as match{{ end }}
      {{- if and .wwids .match }}conflicts with match | specify only one of them{{ end }}
      {{- if eq (len .wwids) 1 }}a mirror needs two disks | specify the WWIDs of at least two{{ end }}
example: {array: data, wwids: [eui.002538b321c5527c, eui.002538b321c5527d]}
patches:
  - text: |
      {{- $match := .match }}
      {{- if .wwids }}{{ $match = print "disk.wwid in " (quotes .wwids) }}{{ end }}
      apiVersion: v1alpha1
      kind: RAIDArrayConfig
      name: {{ quote .array }}
      level: raid1
      metadata: {{ quote .metadata }}
      provisioning:
        volumeSelector:
          match: {{ quote $match }}
notes:
  - text: |
      Check the array and its members: talosctl get mdarraystatus
  - text: |
      To put EPHEMERAL on it, use the recipe ephemeral-disk with md_name {{ .array }}.
