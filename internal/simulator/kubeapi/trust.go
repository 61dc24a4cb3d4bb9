package kubeapi

import (
	"bytes"
	"maps"
	"slices"
)

// hasMutualTrust reports whether an API server and a kubelet accept each other's certificates.
func (s *apiServer) hasMutualTrust(l *kubelet) bool {
	return bytes.Contains(s.conf.AcceptedCAs, l.conf.IssuerCA) && (l.conf.TrustedCAs == nil || bytes.Contains(l.conf.TrustedCAs, s.conf.IssuerCA))
}

// rejectingServers returns the nodes whose API servers the kubelet cannot authenticate with, and the number of running API servers.
func (l *kubelet) rejectingServers() (nodes []string, running int) {
	l.membersMu.Lock()
	defer l.membersMu.Unlock()
	for _, s := range l.servers {
		if !s.hasMutualTrust(l) {
			nodes = append(nodes, s.conf.Node)
		}
	}
	return nodes, len(l.servers)
}

// isRejected reports whether the kubelet cannot authenticate with its API server. It does not try another: KubePrism and load
// balancers forward TCP and never see the rejection.
func (l *kubelet) isRejected() bool {
	nodes, running := l.rejectingServers()
	return len(nodes) > 0 && (len(nodes) == running || l.conf.APIServerNode != nil && slices.Contains(nodes, l.conf.APIServerNode()))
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
		for _, l := range kubelets {
			if nodes, _ := l.rejectingServers(); len(nodes) > 0 {
				all[l.conf.Node] = nodes
			}
		}
	}
	return all
}
