package talos

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/cosi-project/runtime/pkg/state"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	"github.com/siderolabs/talos/pkg/machinery/resources/kubespan"
	"github.com/siderolabs/talos/pkg/machinery/resources/network"
)

// Addresses returns the addresses that Talos chooses from for etcd and the kubelet.
func (n *Node) Addresses(ctx context.Context) ([]netip.Addr, error) {
	id := network.FilteredNodeAddressID(network.NodeAddressCurrentID, k8s.NodeAddressFilterNoK8s)
	current, err := safe.StateGetByID[*network.NodeAddress](ctx, n.c.COSI, id)
	if state.IsNotFoundError(err) {
		return nil, nil
	}
	if err != nil {
		return nil, n.wrapError("addresses", err)
	}
	return current.TypedSpec().IPs(), nil
}

// OwnedTaintKeys reads the keys of the taints that Talos has set in Kubernetes. It returns nil if they are not known.
func (n *Node) OwnedTaintKeys(ctx context.Context) ([]string, error) {
	all, err := listResources[*k8s.NodeStatus](ctx, n)
	if err != nil {
		return nil, n.wrapError("Kubernetes status", err)
	}
	if len(all) == 0 {
		return nil, nil
	}
	keys := []string{}
	if text := all[0].TypedSpec().Annotations[constants.AnnotationOwnedTaints]; text != "" {
		if json.Unmarshal([]byte(text), &keys) != nil {
			return nil, nil // anybody can edit the annotation, and that must not block an apply
		}
	}
	return keys, nil
}

// KubeSpanPeersUp reports whether KubeSpan has peers, and a tunnel to each.
func (n *Node) KubeSpanPeersUp(ctx context.Context) (bool, error) {
	peers, err := listResources[*kubespan.PeerStatus](ctx, n)
	if err != nil {
		return false, n.wrapError("KubeSpan peers", err)
	}
	return len(peers) > 0 && !slices.ContainsFunc(peers, func(p *kubespan.PeerStatus) bool { return p.TypedSpec().State != kubespan.PeerStateUp }), nil
}
