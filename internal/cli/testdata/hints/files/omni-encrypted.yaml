{kind: Cluster, name: from-omni, features: {diskEncryption: true}}
--- {kind: ControlPlane, machines: [430d882a-51a8-48b3-ae00-90c5b0b5b0b0]}
