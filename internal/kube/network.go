package kube

import (
	"context"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Network is what a firewall must know of a cluster.
type Network struct {
	Nodes     []fleet.KubernetesNode
	CNIs      []fleet.CNI
	Pods      []netip.Prefix // the networks that the CNIs hand out, if they have their own
	Published []fleet.PublishedPort
}

// Network reads the addresses of all nodes, and the CNIs that run.
func (c *Cluster) Network(ctx context.Context) (n Network, err error) {
	nodes, err := c.core.Nodes().List(ctx, metav1.ListOptions{})
	if err != nil {
		return n, c.wrapError(ctx, err, "list nodes")
	}
	for _, node := range nodes.Items {
		n.Nodes = append(n.Nodes, nodeAddresses(&node))
	}
	return n, nil
}

func nodeAddresses(node *corev1.Node) fleet.KubernetesNode {
	_, isControlPlane := node.Labels["node-role.kubernetes.io/control-plane"]
	n := fleet.KubernetesNode{Name: node.Name, ControlPlane: isControlPlane}
	for _, address := range node.Status.Addresses {
		if a, err := netip.ParseAddr(address.Address); err == nil {
			if n.Addresses = append(n.Addresses, a); address.Type == corev1.NodeInternalIP {
				n.InUse = append(n.InUse, a)
			}
		}
	}
	if a, err := netip.ParseAddr(node.Annotations["flannel.alpha.coreos.com/public-ip"]); err == nil {
		n.Addresses, n.InUse = append(n.Addresses, a), append(n.InUse, a)
	}
	return n
}
