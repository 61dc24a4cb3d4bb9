package kube

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Network is what a firewall must know of a cluster. All lists are sorted.
type Network struct {
	Nodes []fleet.KubernetesNode
	// CNIs has an entry for each way in which a CNI sends packets, such as one for its tunnel and one for direct routes.
	CNIs []fleet.CNI
	Pods []netip.Prefix // the networks that the CNIs hand out, if they have their own
}

// Network reads the addresses of all nodes, and the CNIs that run. It lists no pods, so it can be called often.
func (c *Cluster) Network(ctx context.Context) (n Network, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*c.timeout)
	defer cancel()
	if err := c.readCNIs(ctx, &n); err != nil {
		return Network{}, err
	}

	for page := (metav1.ListOptions{Limit: maxObjects}); ; {
		l, err := c.core.Nodes().List(ctx, page)
		if err != nil {
			return Network{}, c.wrapError(ctx, err, "list nodes")
		}
		for i := range l.Items {
			n.Nodes = append(n.Nodes, nodeAddresses(&l.Items[i], n.CNIs))
		}
		if page.Continue = l.Continue; page.Continue == "" {
			slices.SortFunc(n.Nodes, func(a, b fleet.KubernetesNode) int { return strings.Compare(a.Name, b.Name) })
			return n, nil
		}
	}
}

// tunnelAnnotations hold the address at which a node's tunnel ends. Cilium uses the node's internal address.
var tunnelAnnotations = map[string][]string{
	fleet.Flannel: {"flannel.alpha.coreos.com/public-ip", "flannel.alpha.coreos.com/public-ipv6"},
	fleet.Calico:  {"projectcalico.org/IPv4Address", "projectcalico.org/IPv6Address"}, // with a prefix length
}

// maxNodeAddresses limits what a node, which writes its own status, can add to the rules.
const maxNodeAddresses = 16

func nodeAddresses(node *corev1.Node, cnis []fleet.CNI) fleet.KubernetesNode {
	_, isControlPlane := node.Labels["node-role.kubernetes.io/control-plane"]
	n := fleet.KubernetesNode{Name: node.Name, ControlPlane: isControlPlane}
	add := func(text string, inUse bool) {
		text, _, _ = strings.Cut(text, "/")
		a, err := netip.ParseAddr(text)
		if err != nil {
			return
		}
		a = a.Unmap().WithZone("")
		if n.Addresses = append(n.Addresses, a); inUse {
			n.InUse = append(n.InUse, a)
		}
	}

	for _, address := range node.Status.Addresses[:min(len(node.Status.Addresses), maxNodeAddresses)] {
		add(address.Address, address.Type == corev1.NodeInternalIP)
	}
	for _, cni := range cnis { // the annotations of a CNI outlive it
		for _, key := range tunnelAnnotations[cni.Name] {
			add(node.Annotations[key], true)
		}
	}
	slices.SortFunc(n.Addresses, netip.Addr.Compare)
	slices.SortFunc(n.InUse, netip.Addr.Compare)
	n.Addresses, n.InUse = slices.Compact(n.Addresses), slices.Compact(n.InUse)
	return n
}
