name: rbac
title: Talos API RBAC
group: security
description: |
  Makes the Talos API enforce the role in a client's certificate: os:admin has full access, os:operator can read and reboot, os:reader
  can read, and os:etcd:backup can take etcd snapshots. It is enabled in clusters created with Talos 0.11 or newer, and cannot be
  disabled since 1.12.
traps:
  - Create a talosconfig with the os:admin role before you enable it, or you will be locked out.
  - Certificates issued while it was disabled have no role and lose all access.
parameters: []
example: {}
patches:
  - until: "1.11"
    text: |
      machine:
        features:
          rbac: true
notes:
  - text: |
      Create a read-only talosconfig: talos-manager cluster talosconfig CLUSTER --role os:reader -f reader
  - since: "1.12"
    text: |
      Nothing to do on this Talos version: roles are always enforced.
