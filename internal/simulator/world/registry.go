package world

import "net/netip"

// KubernetesRegistry serves the images of Kubernetes. Simulated machines never contact the real one.
const KubernetesRegistry = "registry.k8s.io"

// BlockAtRegistry makes KubernetesRegistry answer 403 to an address, whichever machine has it.
func (w *World) BlockAtRegistry(addr netip.Addr) { w.blockedAtRegistry.Store(addr, true) }

// IsBlockedAtRegistry reports whether KubernetesRegistry answers 403 to an address.
func (w *World) IsBlockedAtRegistry(addr netip.Addr) bool {
	_, blocked := w.blockedAtRegistry.Load(addr)
	return blocked
}
