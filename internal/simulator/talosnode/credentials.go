package talosnode

import (
	"bytes"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/simulator/talosnode/resources"
)

// credentials are what Talos makes for the static pods of a control plane from the authorities of Kubernetes in its config. When they change, it
// writes the pods anew, with the version of their credentials (talos internal/app/machined/pkg/controllers/k8s/render_secrets_static_pod.go).
type credentials struct {
	mu sync.Mutex
	of string // authorities that they were made with
	resources.Credentials
}

// authoritiesOf names what the credentials are made with: who signs them, and whom the pods trust.
func authoritiesOf(cfg config.Provider) string {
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

// credentials are those of the present config.
func (k *kubernetes) credentials() resources.Credentials {
	c, cfg := k.made, k.node.config()
	c.mu.Lock()
	defer c.mu.Unlock()
	of := authoritiesOf(cfg)
	if of == "" || of == c.of {
		return c.Credentials
	}
	text, err := k.node.kubeconfigOf("system:kube-controller-manager", "system:kube-controller-manager", kubeLifetime)
	if err != nil {
		return c.Credentials
	}
	c.of, c.Version, c.Manager = of, c.Version+1, string(bytes.TrimSpace(text))
	return c.Credentials
}

// kubeletAuthority is the authority of the client certificate that the kubelet starts with. Talos keeps that certificate while the node's config
// accepts its authority. Otherwise the kubelet gets a new one from a control plane (talos controllers/k8s/kubelet_service.go, refreshKubeletCerts).
func (k *kubernetes) kubeletAuthority() []byte {
	const file = "kubelet-authority"
	n := k.node
	if n.config().K8sAPIServerCAConfig() == nil {
		return nil
	}
	if kept := n.file(ephemeral, file); len(kept) > 0 && bytes.Contains(n.kubeRoots(), kept) {
		return kept
	}
	plane, _ := n.env.Clusters.apiServer(n)
	if plane == nil {
		return nil
	}
	issuer := plane.config().K8sAPIServerCAConfig().IssuingCA().Crt
	_ = n.setFile(ephemeral, file, issuer) // without a disk, it asks again at its next start
	return issuer
}
