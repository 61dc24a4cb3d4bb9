name: kubespan
title: "KubeSpan: WireGuard mesh"
group: network
description: |
  Connects all nodes in a WireGuard mesh, so that dedicated servers on a vSwitch, Cloud servers and servers elsewhere form one cluster.
  With advertise_kubernetes_networks, it also carries pod traffic.
traps:
  - The MTU must be 80 less than that of the underlying network, so 1320 on a vSwitch (1400). If it is too large, connections open and
    then hang.
  - It finds its peers through cluster discovery, which is enabled by default. UDP port 51820 must be open between nodes.
  - All nodes of a cluster need it. Nodes without it cannot reach those that have it, unless allow_down_peer_bypass is set.
  - From Talos 1.13, this is a document. Remove patches with machine.network.kubespan, which conflicts with it.
parameters:
  - name: mtu
    type: int
    min: 1280
    max: 8920
    default: 1320
    help: MTU of the KubeSpan link; 80 less than the underlying network. 1320 on a vSwitch, 1370 in a Cloud network, 1420 on the internet.
  - name: advertise_kubernetes_networks
    type: bool
    default: true
    help: Route pod traffic over KubeSpan instead of the CNI's tunnel.
  - name: allow_down_peer_bypass
    type: bool
    default: false
    help: Bypass KubeSpan, unencrypted, while a peer is down.
  - name: endpoint_filters
    type: list
    help: Node addresses to advertise to peers, like 10.0.0.0/8 or !192.168.0.0/16. Defaults to all.
    pattern: '!?[0-9a-fA-F.:]+/[0-9]{1,3}'
    write: use CIDRs like 10.0.0.0/8, with a ! prefix to exclude one
example:
  mtu: 1320
  advertise_kubernetes_networks: true
patches:
  - until: "1.12"
    text: |
      machine:
        network:
          kubespan:
            enabled: true
            advertiseKubernetesNetworks: {{ .advertise_kubernetes_networks }}
            {{- if .allow_down_peer_bypass }}
            allowDownPeerBypass: true
            {{- end }}
            mtu: {{ .mtu }} # 80 less than the network below
            {{- if .endpoint_filters }}
            filters:
              endpoints: {{ quotes .endpoint_filters }}
            {{- end }}
  - since: "1.13"
    text: |
      apiVersion: v1alpha1
      kind: KubeSpanConfig
      enabled: true
      advertiseKubernetesNetworks: {{ .advertise_kubernetes_networks }}
      {{- if .allow_down_peer_bypass }}
      allowDownPeerBypass: true
      {{- end }}
      mtu: {{ .mtu }} # 80 less than the network below
      {{- if .endpoint_filters }}
      filters:
        endpoints: {{ quotes .endpoint_filters }}
      {{- end }}
notes:
  - text: |
      Check that every peer is up: talos-manager node network NODE
