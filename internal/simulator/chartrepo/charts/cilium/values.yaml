MTU: 0
kubeProxyReplacement: false
ipam: {mode: cluster-pool}
operator: {replicas: 2}
hubble: {enabled: true}
