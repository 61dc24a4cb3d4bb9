name: rbac
title: Roles in the Talos API
group: security
description: |
  Lets the Talos API look at the role in a client's certificate: os:admin may do everything, os:operator read and reboot,
  os:reader read, os:etcd:backup take etcd snapshots. It is on for every cluster made by Talos 0.11 or newer, and cannot be
  switched off since 1.12.
traps:
  - Make a talosconfig with the role os:admin before you switch it on, or you lock yourself out.
  - Certificates made while it was off have no role and can do nothing afterwards.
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
      Make a talosconfig with fewer rights: talos-manager cluster talosconfig CLUSTER --role os:reader -f reader
  - since: "1.12"
    text: |
      Nothing to do on this Talos version: roles are always looked at.
