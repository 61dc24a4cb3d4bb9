package operation

import (
	"context"
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A machine config can have kubelets ask for the certificate of their server (rotate-server-certificates). Kubernetes approves none of these by itself,
// and until somebody does, logs, exec and metrics of the node's pods fail. We approve what asks for no more than a node's own name and addresses by our
// records. Where another program approves them, there is nothing left to do.

// ApproveServing approves what fits. What does not stays as it is, and Checkup says why.
func (o *Runner) ApproveServing(ctx context.Context, k *kube.Cluster, cluster fleet.Cluster) error {
	open, err := k.ServingRequests(ctx)
	if err != nil || len(open) == 0 {
		return err
	}
	servers, err := o.servedNodes(ctx, cluster)
	if err != nil {
		return err
	}
	known := map[string][]netip.Addr{}
	for name, s := range servers {
		known[name] = addressesOf(s)
	}
	all, err := k.ApproveServingRequests(ctx, known)
	for _, d := range all {
		switch {
		case d.Err == nil:
			o.Log.Info("certificate of a kubelet approved", "cluster", cluster.Name, "node", d.Node)
		case err == nil && fleet.KindOf(d.Err) != fleet.Refused && fleet.KindOf(d.Err) != fleet.Conflict: // somebody else may have been faster
			err = d.Err
		}
	}
	return err
}

// servedNodes are the servers that run as nodes of a cluster, by the names of these.
func (o *Runner) servedNodes(ctx context.Context, cluster fleet.Cluster) (map[string]fleet.Server, error) {
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, States: fleet.NodeStates, IncludeMissing: true})
	all := map[string]fleet.Server{}
	for _, s := range servers {
		all[s.Hostname()] = s
	}
	return all, err
}

// addressesOf are those that our records have of a server: its provider's, the one in the private network, and those of its network cards.
func addressesOf(s fleet.Server) (all []netip.Addr) {
	for _, text := range []string{s.IPv4, s.IPv6, s.Assignment.PrivateIP} {
		if at, err := netip.ParseAddr(text); err == nil {
			all = append(all, at)
		}
	}
	if net, err := netip.ParsePrefix(s.IPv6Net); err == nil {
		one := net.Masked().Addr().Next()
		all = append(all, one, one.Next())
	}
	for _, card := range s.Facts.NICs {
		for _, text := range card.Addresses {
			if at, err := netip.ParsePrefix(text); err == nil && at.Addr().IsGlobalUnicast() {
				all = append(all, at.Addr())
			}
		}
	}
	return all
}

// unapproved says which kubelets ask for a certificate that we do not approve, and whether the requests could be read. If not, that is said elsewhere.
func (o *Runner) unapproved(ctx context.Context, cluster fleet.Cluster) (all []fleet.Fault, read bool, err error) {
	k, err := o.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return nil, false, nil
	}
	defer k.Close()
	open, err := k.ServingRequests(ctx)
	if err != nil || len(open) == 0 {
		return nil, err == nil, nil
	}
	servers, err := o.servedNodes(ctx, cluster)
	if err != nil {
		return nil, true, err
	}
	said := map[string]bool{}
	for _, r := range open {
		s, ours := servers[r.Node]
		why := "is of no server that runs as a node here"
		if ours {
			why = r.RejectReason(addressesOf(s))
		}
		if why == "" || said[r.Node] {
			continue
		}
		said[r.Node] = true
		all = append(all, fleet.Fault{
			ServerID: s.ID, Node: r.Node, Check: unapprovedCheck,
			Reason: "nobody has approved the certificate that its kubelet wants, and logs of its pods may fail: the request " + why,
			Hint:   fleet.Advicef("if that is right: %s", fleet.ExternalCommand("kubectl certificate approve %s", r.Name)),
		})
	}
	return all, true, nil
}
