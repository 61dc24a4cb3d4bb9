apiVersion: v1alpha1
kind: SysctlConfig
params:
  vm.max_map_count: "524288"
