apiVersion: v1alpha1
kind: KernelModuleConfig
name: nbd
