package talosnode

import (
	"bytes"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
)

// staticPodCredentials are the credentials that Talos derives from the config's Kubernetes CAs for a control plane's static
// pods. When they change, Talos rewrites the pods with the new version (talos
// internal/app/machined/pkg/controllers/k8s/render_secrets_static_pod.go).
type staticPodCredentials struct {
	mu             sync.Mutex
	caFingerprints string // of the CAs that they were derived from
	resources.Credentials
}

// kubeCAFingerprints identifies the issuing CA and the accepted CAs.
func kubeCAFingerprints(cfg config.Provider) string {
	ca := cfg.K8sAPIServerCAConfig()
	if ca == nil || ca.IssuingCA() == nil {
		return ""
	}
	all := fingerprint(ca.IssuingCA().Crt)
	for _, c := range ca.AcceptedCAs() {
		all += " " + fingerprint(c.Crt)
	}
	return all
}

// currentCredentials returns the credentials for the running config, reissuing them if its CAs have changed.
func (k *kubeRuntime) currentCredentials() resources.Credentials {
	c, cfg := k.podCredentials, k.node.config()
	c.mu.Lock()
	defer c.mu.Unlock()
	cas := kubeCAFingerprints(cfg)
	if cas == "" || cas == c.caFingerprints {
		return c.Credentials
	}
	text, err := k.node.issueKubeconfig("system:kube-controller-manager", "system:kube-controller-manager", kubeCertLifetime)
	if err != nil {
		return c.Credentials
	}
	c.caFingerprints, c.Version, c.ControllerManagerKubeconfig = cas, c.Version+1, string(bytes.TrimSpace(text))
	return c.Credentials
}

// kubeletIssuerCA returns the CA of the client certificate that the kubelet starts with. Talos keeps that certificate while the
// node's config accepts its CA. Otherwise the kubelet gets a new one from a control plane (talos
// controllers/k8s/kubelet_service.go, refreshKubeletCerts).
func (k *kubeRuntime) kubeletIssuerCA() []byte {
	const file = "kubelet-authority"
	n := k.node
	if n.config().K8sAPIServerCAConfig() == nil {
		return nil
	}
	if stored := n.readFile(ephemeralLabel, file); len(stored) > 0 && bytes.Contains(n.kubeCAsPEM(), stored) {
		return stored
	}
	controlPlane, _ := n.env.Clusters.findAPIServer(n)
	if controlPlane == nil {
		return nil
	}
	issuer := controlPlane.config().K8sAPIServerCAConfig().IssuingCA().Crt
	_ = n.writeFile(ephemeralLabel, file, issuer) // without a disk it requests a new one at the next start
	return issuer
}
