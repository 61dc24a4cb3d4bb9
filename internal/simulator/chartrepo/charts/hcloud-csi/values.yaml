controller: {replicaCount: 1, hcloudVolumeDefaultLocation: ""}
node: {}
storageClasses:
  - {name: hcloud-volumes, defaultStorageClass: true, reclaimPolicy: Delete}
