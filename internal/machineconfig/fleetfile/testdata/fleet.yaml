{kind: Account, name: cloud, provider: hetzner_cloud, token: {secret: token}}
--- {kind: Account, name: robot, provider: hetzner_robot, user: "#ws+Xy12"}
--- {kind: Schematic, name: storage, customization: {systemExtensions: {officialExtensions: [siderolabs/iscsi-tools]}}}
---
kind: Config
name: base
patches:                      # later ones win
  - name: sysctls
    patch:
      apiVersion: v1alpha1
      kind: SysctlConfig
      params: {vm.max_map_count: "262144"}     # elasticsearch
  - name: vlan
    provider: hetzner_robot
    patch: |                  # text, because it is two documents
      {apiVersion: v1alpha1, kind: DHCPv4Config, name: eth0}
      ---
      apiVersion: v1alpha1
      kind: VLANConfig
      name: eth0.${vlan}
      vlanID: ${vlan}
      parent: eth0
      mtu: 1400
      addresses: [{address: "${private_ip}/24"}]
      routes: [{destination: 10.0.0.0/16, gateway: 10.0.1.1}]
---
kind: Cluster
name: prod
endpoint: https://k8s.example.com:6443
talosVersion: v1.14.1
kubernetesVersion: v1.36.3
config: base
schematic: storage
vSwitch: private
privateNetwork: 10.0.0.0/16
controlPlanes:                # a layer; workers: is the other
  patches: [{name: etcd, patch: {cluster: {etcd: {advertisedSubnets: [10.0.0.0/16]}}}}]
policy: {channel: patch, windows: ["Sat 02:00-06:00"], timeZone: Europe/Berlin}
gates: {shop: {url: https://shop.example.com/health, for: 2m}}
backups: {to: https://s3.example.com/backups/prod, keyId: AK1, recipient: age1example, every: 6h, keep: 28}
--- {kind: Rule, name: databases, cluster: prod, match: db, taints: ["dedicated=db:NoSchedule"]}
--- {kind: Server, name: cp-1, cluster: prod, role: controlplane, privateIP: 10.0.0.2}
--- {kind: Server, name: cp-2, cluster: prod, role: controlplane, privateIP: 10.0.0.3}
--- {kind: Server, name: cp-3, cluster: prod, role: controlplane, privateIP: 10.0.0.4}
---
kind: Server
name: db-1
cluster: prod
role: worker
privateIP: 10.0.1.11
installDisk: rule:smallest,transport=nvme
--- {kind: Server, name: db-2, cluster: prod, role: worker, privateIP: 10.0.1.12}
--- {kind: Notifier, name: ops, via: slack}
---
kind: Secrets
name: keys
values:
  token: 0123
  motd: |
    two
    lines
