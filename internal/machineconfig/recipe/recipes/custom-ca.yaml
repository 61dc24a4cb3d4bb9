name: custom-ca
title: Custom CA
group: registries
description: |
  Makes nodes trust your CA in addition to the public ones, for registries, the discovery service and anything else that Talos connects
  to. Pods have their own trust stores and are not affected.
traps:
  - Add only certificates, never private keys.
  - Up to Talos 1.7 the certificates are added to a file at boot, which needs a reboot.
  - If STATE is encrypted, they are read after it is unlocked, so they cannot verify a KMS server.
parameters:
  - name: certificates
    type: certificates
    required: true
    help: One or more PEM certificates.
  - name: name
    type: string
    default: custom-ca
    help: Name of this bundle, if you use several.
    pattern: '[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?'
    write: use a name of a-z, 0-9 and hyphens
patches:
  - until: "1.7"
    text: |
      machine:
        files:
          - path: /etc/ssl/certs/ca-certificates
            op: append
            permissions: 0644
            content: {{ literal 8 .certificates }}
  - since: "1.8"
    text: |
      apiVersion: v1alpha1
      kind: TrustedRootsConfig
      name: {{ quote .name }}
      certificates: {{ literal 2 .certificates }}
