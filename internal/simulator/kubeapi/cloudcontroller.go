package kubeapi

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const taintUninitialized = "node.cloudprovider.kubernetes.io/uninitialized"

// SetCloudController starts or stops Hetzner's cloud controller in all clusters. It gives each Node the provider ID of its
// machine, removes its uninitialized taint, and deletes Nodes that are not Ready and whose machine is gone.
// Without it such Nodes stay for ever.
func (k *Kubernetes) SetCloudController(runs bool) { k.cloudController.Store(runs) }

// syncCloudNodes never changes a provider ID, so a new machine that takes over an old Node is deleted for the old one. Source:
// cloud-provider, node_lifecycle_controller.go.
func (c *cluster) syncCloudNodes() {
	machines := c.world.Machines()
	for _, n := range listTyped[*corev1.Node](c, nodes, "") {
		i := slices.IndexFunc(machines, func(m *world.Machine) bool { return isMachineOf(m, n) })
		switch {
		case i >= 0 && (n.Spec.ProviderID == "" || slices.ContainsFunc(n.Spec.Taints, hasTaintKey(taintUninitialized))):
			updateTyped(c, nodes, n, func(n *corev1.Node) {
				n.Spec.ProviderID = providerID(machines[i])
				n.Spec.Taints = slices.DeleteFunc(n.Spec.Taints, hasTaintKey(taintUninitialized))
			})
		case i < 0 && !isNodeReady(n):
			c.recordEvent(n, "cloud-node-lifecycle-controller", corev1.EventTypeNormal, "DeletingNode",
				"Deleting node %s because it does not exist in the cloud provider", n.Name)
			c.remove(nodes, "", n.Name)
		}
	}
}

func isMachineOf(m *world.Machine, n *corev1.Node) bool {
	if n.Spec.ProviderID != "" {
		return n.Spec.ProviderID == providerID(m)
	}
	return m.Name == n.Name || slices.ContainsFunc(n.Status.Addresses, func(a corev1.NodeAddress) bool {
		ip, _ := netip.ParseAddr(a.Address)
		return slices.Contains(m.Addresses(), ip)
	})
}

func providerID(m *world.Machine) string {
	if m.Kind == world.Cloud {
		return fmt.Sprint("hcloud://", m.Number)
	}
	return fmt.Sprint("hrobot://", m.Number)
}
