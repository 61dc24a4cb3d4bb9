package machineconfig

import "slices"

// JoinFacts says what Talos adds to Kubernetes shortly after a node has registered.
type JoinFacts struct {
	Labels        map[string]string
	HasFlannel    bool // known only for a control plane
	HasManifests  bool // the user's inline or extra manifests; known only for a control plane
	SignedKubelet bool // the kubelet requests its serving certificate from the cluster
}

// ReadJoinFacts returns the JoinFacts of a machine config.
func ReadJoinFacts(text []byte) (JoinFacts, error) {
	c, err := loadConfig(text)
	if err != nil {
		return JoinFacts{}, err
	}
	facts := JoinFacts{
		HasFlannel:   c.K8sFlannelCNIConfig() != nil,
		HasManifests: len(c.K8sInlineManifestConfigs())+len(c.K8sExternalManifestConfigs()) > 0,
	}
	if kubelet := c.K8sKubeletConfig(); kubelet != nil {
		facts.SignedKubelet = slices.Contains(kubelet.ExtraArgs()["rotate-server-certificates"], "true") ||
			kubelet.ExtraConfig()["serverTLSBootstrap"] == true
	}
	if node := c.K8sNodeConfig(); node != nil {
		facts.Labels = node.Labels()
	}
	return facts, nil
}
