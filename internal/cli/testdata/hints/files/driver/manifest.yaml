version: v1alpha1
metadata:
  name: driver
  version: v1.0.0
  author: Me
  description: It has a kernel module.
