package kubeapi

import (
	"bytes"
	"maps"
	"slices"
)

// hasMutualTrust reports whether an API server and a kubelet accept each other's certificates.
func (s *apiServer) hasMutualTrust(kl *kubelet) bool {
	return bytes.Contains(s.conf.AcceptedCAs, kl.conf.IssuerCA) && (kl.conf.TrustedCAs == nil || bytes.Contains(kl.conf.TrustedCAs, s.conf.IssuerCA))
}

// rejectingServers returns the nodes whose API servers the kubelet cannot authenticate with, and the number of running API servers.
func (kl *kubelet) rejectingServers() (nodes []string, running int) {
	kl.membersMu.Lock()
	defer kl.membersMu.Unlock()
	for _, s := range kl.servers {
		if !s.hasMutualTrust(kl) {
			nodes = append(nodes, s.conf.Node)
		}
	}
	return nodes, len(kl.servers)
}

// isRejected reports whether the kubelet cannot authenticate with its API server. It does not try another: KubePrism and load
// balancers forward TCP and never see the rejection.
func (kl *kubelet) isRejected() bool {
	nodes, running := kl.rejectingServers()
	return len(nodes) > 0 && (len(nodes) == running || kl.conf.APIServerNode != nil && slices.Contains(nodes, kl.conf.APIServerNode()))
}

// RejectedKubelets maps each affected node to the nodes whose API servers its kubelet cannot authenticate with.
func (k *Kubernetes) RejectedKubelets() map[string][]string {
	k.mu.Lock()
	clusters := slices.Collect(maps.Values(k.clusters))
	k.mu.Unlock()

	all := map[string][]string{}
	for _, c := range clusters {
		c.membersMu.Lock()
		kubelets := slices.Collect(maps.Values(c.kubelets))
		c.membersMu.Unlock()
		for _, kl := range kubelets {
			if nodes, _ := kl.rejectingServers(); len(nodes) > 0 {
				all[kl.conf.Node] = nodes
			}
		}
	}
	return all
}
