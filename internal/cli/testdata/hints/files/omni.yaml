{kind: Cluster, name: prod, kubernetes: {version: v1.36.3}, talos: {version: v1.14.1}}
--- {kind: ControlPlane, machines: [430d882a-51a8-48b3-ae00-90c5b0b5b0b0]}
