replicaCount: 1
args: {cloud-provider: hcloud}
env: {}
robot: {enabled: false}
