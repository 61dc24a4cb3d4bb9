name: openebs-localpv
title: OpenEBS LocalPV directory
group: disks
description: |
  Gives the OpenEBS LocalPV provisioner a directory on the node that the kubelet can mount into pods.
traps:
  - Up to Talos 1.13, this is an extra kubelet mount, by default at /var/openebs/local. KubeletConfig in Talos 1.14 has no extra
    mounts, so it is a user volume under /var/mnt, and you must configure the new path in OpenEBS.
  - Existing volumes keep their old path when you upgrade to 1.14. Use keep_path for their nodes, or move the data and recreate the
    volumes.
  - keep_path uses the legacy kubelet section, which a future Talos version will remove. No other patch for these nodes may then set
    KubeletConfig.
  - The directory is on EPHEMERAL. A reset deletes it; an upgrade keeps it (before 1.8, only with --preserve).
parameters:
  - name: path
    type: string
    help: Directory on the node. Defaults to /var/openebs/local. On Talos 1.14, requires keep_path.
    pattern: '/var/[A-Za-z0-9._/-]+'
    write: use a path under /var, like /var/openebs/local
  - name: volume
    type: string
    default: openebs-local
    since: "1.14"
    help: Name of the user volume; its path is /var/mnt/NAME.
    pattern: '[A-Za-z0-9-]{1,34}'
    write: use letters, digits and hyphens, 34 at most
  - name: keep_path
    type: bool
    since: "1.14"
    help: Keep the previous directory, for nodes with existing volumes.
checks:
  - parameter: path
    since: "1.14"
    text: '{{ if and .path (not .keep_path) }}on Talos 1.14 the directory is under /var/mnt | omit it, or set keep_path too{{ end }}'
example: {}
patches:
  - until: "1.13"
    text: |
      {{- $path := or .path "/var/openebs/local" }}
      machine:
        kubelet:
          # The OpenEBS LocalPV provisioner needs this directory.
          extraMounts:
            - destination: {{ quote $path }}
              type: bind
              source: {{ quote $path }}
              options:
                - rbind
                - rshared
                - rw
  - since: "1.14"
    text: |
      {{- $path := or .path "/var/openebs/local" }}
      {{- if .keep_path }}
      # The document of the kubelet has no mounts, so its older section stays in place of it.
      apiVersion: v1alpha1
      kind: KubeletConfig
      $patch: delete
      ---
      machine:
        kubelet:
          image: ghcr.io/siderolabs/kubelet:${kubernetes_version}
          defaultRuntimeSeccompProfileEnabled: true
          disableManifestsDirectory: true
          extraMounts:
            - destination: {{ quote $path }}
              type: bind
              source: {{ quote $path }}
              options:
                - rbind
                - rshared
                - rw
      {{- else }}
      apiVersion: v1alpha1
      kind: UserVolumeConfig
      name: {{ quote .volume }}
      volumeType: directory
      {{- end }}
notes:
  - text: |
      OpenEBS needs a namespace that allows privileged pods:
      kubectl create namespace openebs; kubectl label namespace openebs pod-security.kubernetes.io/enforce=privileged
  - text: |
      Install the provisioner with this directory:
      helm repo add openebs https://openebs.github.io/openebs
      helm install openebs openebs/openebs --namespace openebs --set engines.replicated.mayastor.enabled=false --set engines.local.lvm.enabled=false --set engines.local.zfs.enabled=false --set localpv-provisioner.hostpathClass.basePath={{ if and (since "1.14") (not .keep_path) }}/var/mnt/{{ .volume }}{{ else }}{{ or .path "/var/openebs/local" }}{{ end }}
