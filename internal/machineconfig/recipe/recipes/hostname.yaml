name: hostname
title: Hostname
group: system
description: |
  Sets a node's hostname. Talos Manager uses the server's name by default; use this recipe to add a domain, as in
  ${hostname}.example.com.
traps:
  - From Talos 1.12, the hostname is a document and requires auto off; machine.network.hostname is rejected.
  - The part before the first dot is the Kubernetes node name, and must match the name that the manager expects. To choose that name,
    assign the server with a hostname before you install it.
parameters:
  - name: hostname
    type: string
    default: ${hostname}
    help: Name of the node, with or without a domain.
    pattern: '[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*'
    write: use a host name of a-z, 0-9 and hyphens, or ${hostname}.example.com
example: {hostname: "${hostname}"}
patches:
  - until: "1.11"
    text: |
      machine:
        network:
          hostname: {{ quote .hostname }}
  - since: "1.12"
    text: |
      apiVersion: v1alpha1
      kind: HostnameConfig
      auto: "off"
      hostname: {{ quote .hostname }}
