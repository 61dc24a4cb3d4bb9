kind: Cluster
name: prod
labels: {team: platform}
talos: {version: v1.13.9}
kubernetes:
  version: 1.35.2
  manifests:
    - {name: ingress, file: ingress.yaml, mode: full}
features:
  diskEncryption: true
  enableWorkloadProxy: false
  backupConfiguration: {interval: 2h0m0s}
systemExtensions: [siderolabs/iscsi-tools]
kernelArgs: [net.ifnames=0]
patches:
  - idOverride: 900-0d0f
    annotations: {name: Last word}
    inline: |
      machine:
        sysctls: {vm.swappiness: "1"} # wins over the file
  - file: patches/sysctls.yaml
  - idOverride: 1000-early
    inline: {machine: {sysctls: {vm.max_map_count: "1000"}}}
  - name: registry
    inline:
      - {apiVersion: v1alpha1, kind: RegistryAuthConfig, name: registry.example.com, username: ci, password: hidden-password}
      - {machine: {env: {PROMPT: "${USER}"}}}
  - file: patches/missing.yaml
---
kind: ControlPlane
machines: [430D882A-51A8-48B3-AE00-90C5B0B5B0B0]
patches:
  - {name: etcd, inline: {cluster: {etcd: {advertisedSubnets: [10.0.0.0/16]}}}}
---
kind: Workers
machines: [b885f565-b64f-4c7a-a1ac-d2c8c2781373]
updateStrategy: {rolling: {maxParallelism: 3}}
---
kind: Workers
name: db
machines: [947f7a99-0f46-4a9e-ab02-205f4e1b7009, a54f21dc-6e48-4fc1-96aa-3d7be5e2612b]
systemExtensions: [siderolabs/zfs]
patches:
  - {idOverride: 100-pool, inline: {machine: {sysctls: {vm.swappiness: "0"}}}}
  - file: patches/licence.sops.yaml
---
kind: Workers
name: batch
machineClass: {name: cheap, size: unlimited}
systemExtensions: []
patches:
  - {name: pool, inline: {machine: {nodeLabels: {pool: batch}}}}
---
kind: Machine
name: 430D882A-51A8-48B3-AE00-90C5B0B5B0B0
install: {disk: /dev/sda}
patches:
  - {name: name, inline: {apiVersion: v1alpha1, kind: HostnameConfig, hostname: cp-1, auto: "off"}}
---
kind: Machine
name: 947f7a99-0f46-4a9e-ab02-205f4e1b7009
locked: true
install:
  diskSelector: disk.transport == "nvme" && disk.size >= 400u * GB && !disk.rotational
kernelArgs: []
patches:
  - {idOverride: 500-0d0f, inline: "machine: {network: {hostname: db-1}}\n"}
---
kind: Machine
name: a54f21dc-6e48-4fc1-96aa-3d7be5e2612b
install:
  diskSelector: disk.transport == "nvme" || disk.transport == "sata"
lokced: true
patches:
  - {name: network, inline: {machine: {network: {hostname: db-2.example.com}}}}
---
kind: Machine
name: 1f721dee-6dbb-4e71-9832-226d73da3841
