name: vswitch-vlan
title: Private network on a vSwitch
group: network
description: |
  Gives dedicated servers their private address on the VLAN of the cluster's vSwitch, beside the public one.
traps:
  - The MTU of a vSwitch is 1400. With the usual 1500, big packets vanish and connections hang after their start.
  - Cloud servers cannot have a VLAN interface; they reach the vSwitch through their Cloud network. Limit the patch to
    dedicated servers (provider hetzner_robot) in a mixed cluster.
  - Interface names can change with the kernel. mac chooses the network card by what does not change.
  - With a static public address (recipe static-address) set dhcp to false and choose the card in the same way.
  - From Talos 1.12 a card that has a config of its own gets no address by DHCP unless the patch says so.
parameters:
  - name: interface
    type: string
    help: Network card, like eth0 or enp0s31f6; where empty it is chosen by mac.
    pattern: '[a-z][A-Za-z0-9._-]{0,14}'
    write: write the name of a network card, like eth0
  - name: mac
    type: mac
    default: ${mac}
    help: MAC address of the network card, where interface is empty.
  - name: dhcp
    type: bool
    default: true
    help: Let the card itself get its public address by DHCP.
  - name: address
    type: prefix
    default: ${private_ip}/21
    help: Private address with prefix length.
  - name: vlan
    type: int
    min: 1
    max: 4094
    default: ${vlan}
    help: VLAN of the vSwitch, 4000 to 4091.
  - name: mtu
    type: int
    min: 1280
    max: 9000
    default: 1400
    help: MTU of the VLAN.
  - name: routes
    type: map
    key: '[0-9a-fA-F.:]+/[0-9]{1,3}'
    of: address
    help: Further networks and the gateways to them, as 10.0.0.0/16=10.0.0.1 for the Cloud network that is coupled to the vSwitch.
    write: write network=gateway, one a line, like 10.0.0.0/16=10.0.0.1
example: {interface: eth0}
patches:
  - until: "1.11"
    text: |
      machine:
        network:
          interfaces:
            {{- if .interface }}
            - interface: {{ quote .interface }}
            {{- else }}
            - deviceSelector:
                hardwareAddr: {{ quote .mac }}
            {{- end }}
              {{- if .dhcp }}
              dhcp: true
              {{- end }}
              vlans:
                - vlanId: {{ .vlan }}
                  mtu: {{ .mtu }}
                  addresses:
                    - {{ quote .address }}
                  {{- if .routes }}
                  routes:
                    {{- range .routes }}
                    - network: {{ quote .Key }}
                      gateway: {{ quote .Value }}
                    {{- end }}
                  {{- end }}
  - since: "1.12"
    text: |
      {{- $card := .interface }}
      {{- if not .interface }}{{ $card = "uplink" }}
      apiVersion: v1alpha1
      kind: LinkAliasConfig
      name: uplink
      selector:
        match: {{ quote (print "mac(link.permanent_addr) == " (quote .mac)) }}
      ---
      {{- end }}
      {{- if .dhcp }}
      apiVersion: v1alpha1
      kind: DHCPv4Config
      name: {{ quote $card }}
      ---
      {{- end }}
      apiVersion: v1alpha1
      kind: VLANConfig
      name: {{ if and .interface (le (len .interface) 10) }}{{ quote (print .interface "." .vlan) }}{{ else }}{{ quote (print "vlan" .vlan) }}{{ end }}
      vlanID: {{ .vlan }}
      parent: {{ quote $card }}
      mtu: {{ .mtu }}
      addresses:
        - address: {{ quote .address }}
      {{- if .routes }}
      routes:
        {{- range .routes }}
        - destination: {{ quote .Key }}
          gateway: {{ quote .Value }}
        {{- end }}
      {{- end }}
notes:
  - text: |
      Add the servers to the vSwitch before they boot with this. See the link: talos-manager node network NODE
