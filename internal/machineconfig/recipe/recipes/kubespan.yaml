name: kubespan
title: "KubeSpan: a WireGuard network between all nodes"
group: network
description: |
  Connects every node with every other over WireGuard, so that dedicated servers on a vSwitch, cloud servers and
  servers elsewhere make one cluster. With advertise_kubernetes_networks it carries pod traffic too.
traps:
  - The MTU must be 80 less than that of the network below, 1320 on a vSwitch (1400). Too large a value shows as
    connections that open and then hang.
  - It finds its peers through cluster discovery, which is on by default. UDP port 51820 must be open between nodes.
  - All nodes of a cluster need it. Nodes without it cannot reach those that have it, unless allow_down_peer_bypass is on.
  - From Talos 1.13 it is a document. Take older patches with machine.network.kubespan away, both at once are refused.
parameters:
  - name: mtu
    type: int
    min: 1280
    max: 8920
    default: 1320
    help: MTU of the KubeSpan link; 80 less than the network below. 1320 on a vSwitch, 1370 in a Cloud network, 1420 on the internet.
  - name: advertise_kubernetes_networks
    type: bool
    default: true
    help: Let KubeSpan carry the traffic between pods instead of the CNI's tunnel.
  - name: allow_down_peer_bypass
    type: bool
    default: false
    help: Send traffic past KubeSpan, unencrypted, while a peer is down.
  - name: endpoint_filters
    type: list
    help: Which of a node's own addresses are offered to peers, as 10.0.0.0/8 or !192.168.0.0/16; all where empty.
    pattern: '!?[0-9a-fA-F.:]+/[0-9]{1,3}'
    write: write networks like 10.0.0.0/8, those to leave out with a ! before them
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
      See whether every peer is up: talos-manager node network NODE
