apiVersion: v2
name: talos-manager
description: Provisions and manages Talos Linux clusters on Hetzner
type: application
version: 0.1.0
home: https://github.com/talos-manager/talos-manager
kubeVersion: ">=1.25.0-0"
