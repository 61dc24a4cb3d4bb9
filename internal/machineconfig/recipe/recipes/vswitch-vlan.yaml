name: vswitch-vlan
title: Private network on a vSwitch
group: network
description: |
  Assigns dedicated servers a private address on the cluster's vSwitch VLAN, in addition to the public one.
traps:
  - A vSwitch has an MTU of 1400. With the usual 1500, large packets are dropped and connections hang.
  - Cloud servers cannot have a VLAN interface; they reach the vSwitch through their Cloud network. Limit the patch to
    dedicated servers (provider hetzner_robot) in a mixed cluster.
  - Interface names can change with the kernel. Use mac for a stable match.
  - With a static public address (static-address recipe), set dhcp to false and select the interface the same way.
  - From Talos 1.12, a configured interface uses DHCP only if the patch enables it.
parameters:
  - name: interface
    type: string
    help: Network interface, like eth0 or enp0s31f6. If empty, mac selects it.
    pattern: '[a-z][A-Za-z0-9._-]{0,14}'
    write: use an interface name, like eth0
  - name: mac
    type: mac
    default: ${mac}
    help: MAC address of the network interface, if interface is empty.
  - name: dhcp
    type: bool
    default: true
    help: Use DHCP for the parent interface's public address.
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
    help: Additional CIDRs and their gateways, like 10.0.0.0/16=10.0.0.1 for a Cloud network connected to the vSwitch.
    write: use CIDR=gateway, one per line, like 10.0.0.0/16=10.0.0.1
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
      Add the servers to the vSwitch before they boot with this. Check the link: talos-manager node network NODE
