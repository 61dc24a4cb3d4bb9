{kind: Server, name: cp-1, cluster: live, role: controlplane, patches: [{name: swap, patch: {machine: {sysctls: {vm.swappiness: "7"}}}}]}
