name: talos-api-access
title: Talos API for pods
group: kubernetes
roles: [controlplane]
description: |
  Lets pods in selected namespaces use the Talos API with selected roles, for etcd backups, upgrade controllers or the Talos cloud
  controller manager. Pods request access with a talos.dev/v1alpha1 ServiceAccount.
traps:
  - Anyone who can create objects in these namespaces gets the role. os:admin has full access to every node, so prefer os:reader or
    os:etcd:backup.
  - For control plane nodes only; Talos rejects it on workers.
parameters:
  - name: roles
    type: list
    required: true
    help: Roles that pods may have.
    pattern: 'os:(admin|operator|reader|etcd:backup|impersonator|meta:writer)'
    write: choose from os:admin, os:operator, os:reader, os:etcd:backup
  - name: namespaces
    type: list
    required: true
    help: Namespaces whose pods may request access.
    pattern: '[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?'
    write: use namespace names, one per line
example: {roles: ["os:reader"], namespaces: [kube-system]}
patches:
  - until: "1.13"
    text: |
      machine:
        features:
          kubernetesTalosAPIAccess:
            enabled: true
            allowedRoles: {{ quotes .roles }}
            allowedKubernetesNamespaces: {{ quotes .namespaces }}
  - since: "1.14"
    text: |
      apiVersion: v1alpha1
      kind: KubeTalosAPIAccessConfig
      allowedRoles: {{ quotes .roles }}
      allowedKubernetesNamespaces: {{ quotes .namespaces }}
notes:
  - text: |
      Give a pod access, with kubectl apply -f, and mount the secret of the same name:
      apiVersion: talos.dev/v1alpha1
      kind: ServiceAccount
      metadata:
        name: talos-access
        namespace: {{ index .namespaces 0 }}
      spec:
        roles: {{ quotes .roles }}
