name: hostname
title: Hostname
group: system
description: |
  Sets the hostname of a node. Talos Manager does this by itself with the server's name; use the recipe to add a
  domain, as in ${hostname}.example.com.
traps:
  - From Talos 1.12 the name is a document and needs auto off with it; machine.network.hostname is refused there.
  - The part before the first dot is the name of the Kubernetes node, and the manager refuses another one than it
    knows. To choose that name, assign the server with a hostname before you install it.
parameters:
  - name: hostname
    type: string
    default: ${hostname}
    help: Name of the node, with or without a domain.
    pattern: '[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*'
    write: write a host name of a-z, 0-9 and hyphens, or ${hostname}.example.com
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
