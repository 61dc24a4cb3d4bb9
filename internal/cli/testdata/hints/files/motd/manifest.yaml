version: v1alpha1
metadata:
  name: motd
  version: v1.0.0
  author: Me
  description: It has one file.
  compatibility:
    talos:
      version: ">= v1.6.0"
