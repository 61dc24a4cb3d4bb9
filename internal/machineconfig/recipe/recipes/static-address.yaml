name: static-address
title: Static public address (/32)
group: network
description: |
  Gives a dedicated server its public addresses without DHCP: IPv4 as a single host with an on-link route to the gateway,
  IPv6 with the gateway fe80::1.
traps:
  - Hetzner's DHCP assigns the address with its subnet (/25 to /27), so other servers in it are treated as on-link and are unreachable.
    With /32, all traffic uses the gateway.
  - A wrong address or gateway makes the node unreachable. Test with talos-manager server apply NODE --mode try.
  - Cloud servers get their addresses another way; limit the patch to dedicated servers (provider hetzner_robot).
  - This does not help a node that has no network before it gets its config. In that case, configure the network in META.
  - Interface names can change with the kernel. Use mac for a stable match.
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
  - name: address
    type: address
    default: ${public_ip}
    help: Public IPv4 address.
  - name: gateway
    type: address
    default: ${gateway}
    help: IPv4 gateway.
  - name: ipv6
    type: prefix
    help: Public IPv6 address with prefix length, like 2001:db8:1:2::2/64; none if empty. ${public_ipv6}/64 is the server's own.
  - name: ipv6_gateway
    type: address
    default: fe80::1
    help: IPv6 gateway.
  - name: nameservers
    type: list
    of: address
    help: DNS servers. Talos defaults to 1.1.1.1 and 8.8.8.8. Hetzner's are 185.12.64.1 and 185.12.64.2.
  - name: mtu
    type: int
    min: 1280
    max: 9000
    default: 1500
    help: Interface MTU.
example: {interface: eth0, address: 203.0.113.7, gateway: 203.0.113.1, ipv6: "2001:db8:1:2::2/64"}
patches:
  - until: "1.11"
    text: |
      machine:
        network:
          {{- if .nameservers }}
          nameservers: {{ quotes .nameservers }}
          {{- end }}
          interfaces:
            {{- if .interface }}
            - interface: {{ quote .interface }}
            {{- else }}
            - deviceSelector:
                hardwareAddr: {{ quote .mac }}
            {{- end }}
              dhcp: false
              mtu: {{ .mtu }}
              addresses:
                - {{ quote (print .address "/32") }}
                {{- if .ipv6 }}
                - {{ quote .ipv6 }}
                {{- end }}
              routes:
                - network: {{ quote (print .gateway "/32") }} # on-link: the gateway is not in the address' own subnet
                - network: 0.0.0.0/0
                  gateway: {{ quote .gateway }}
                {{- if .ipv6 }}
                - network: ::/0
                  gateway: {{ quote .ipv6_gateway }}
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
      apiVersion: v1alpha1
      kind: LinkConfig
      name: {{ quote $card }}
      mtu: {{ .mtu }}
      addresses:
        - address: {{ quote (print .address "/32") }}
        {{- if .ipv6 }}
        - address: {{ quote .ipv6 }}
        {{- end }}
      routes:
        - destination: {{ quote (print .gateway "/32") }} # on-link: the gateway is not in the address' own subnet
        - gateway: {{ quote .gateway }}
        {{- if .ipv6 }}
        - gateway: {{ quote .ipv6_gateway }}
        {{- end }}
      {{- if .nameservers }}
      ---
      apiVersion: v1alpha1
      kind: ResolverConfig
      nameservers:
        {{- range .nameservers }}
        - address: {{ quote . }}
        {{- end }}
      {{- end }}
notes:
  - text: |
      Verify: talos-manager node network NODE; for the routes, talosctl get routes
