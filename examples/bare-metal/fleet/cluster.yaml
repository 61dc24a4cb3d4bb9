kind: Cluster
name: prod
endpoint: https://203.0.113.10:6443
talosVersion: v1.14
vSwitch: prod
privateNetwork: 10.0.0.0/24
patches:
  # Adds the vSwitch's VLAN to the public interface. From the recipe vswitch-vlan.
  - name: vswitch
    patch: |
      apiVersion: v1alpha1
      kind: LinkAliasConfig
      name: uplink
      selector:
        match: mac(link.permanent_addr) == "${mac}"
      ---
      apiVersion: v1alpha1
      kind: DHCPv4Config
      name: uplink
      ---
      apiVersion: v1alpha1
      kind: VLANConfig
      name: vlan${vlan}
      vlanID: ${vlan}
      parent: uplink
      mtu: 1400
      addresses:
        - address: ${private_ip}/${private_prefix}
  - name: private-node-ip
    patch:
      apiVersion: v1alpha1
      kind: KubeNodeConfig
      nodeIP:
        validSubnets: [10.0.0.0/24]
controlPlanes:
  patches:
    - name: private-etcd
      patch:
        cluster:
          etcd:
            advertisedSubnets: [10.0.0.0/24]
