package health

import (
	"context"
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A machine config can make kubelets request their serving certificates (rotate-server-certificates). Kubernetes does not
// approve these requests itself, and logs, exec and metrics of the node's pods fail until they are approved. We approve a
// request that contains only the node's recorded name and addresses. If another program approves them, there is nothing left to
// do.

// ApproveServingRequests approves the requests that match the records. It leaves the others pending, and Check reports why.
func ApproveServingRequests(ctx context.Context, r *operation.Runner, k *kube.Cluster, cluster fleet.Cluster) error {
	pending, err := k.ServingRequests(ctx)
	if err != nil || len(pending) == 0 {
		return err
	}
	servers, err := serversByHostname(ctx, r, cluster)
	if err != nil {
		return err
	}
	known := map[string][]netip.Addr{}
	for name, s := range servers {
		known[name] = recordedAddresses(s)
	}
	decisions, err := k.ApproveServingRequests(ctx, known)
	for _, d := range decisions {
		switch {
		case d.Err == nil:
			r.Log.Info("approved a kubelet serving certificate", "cluster", cluster.Name, "node", d.Node)
		case err == nil && fleet.KindOf(d.Err) != fleet.Refused && fleet.KindOf(d.Err) != fleet.Conflict: // another approver may have been faster
			err = d.Err
		}
	}
	return err
}

// serversByHostname returns the servers that are nodes of the cluster.
func serversByHostname(ctx context.Context, r *operation.Runner, cluster fleet.Cluster) (map[string]fleet.Server, error) {
	servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: cluster.ID, States: fleet.NodeStates, IncludeMissing: true})
	return lists.KeyBy(servers, func(s fleet.Server) string { return s.Hostname() }), err
}

// recordedAddresses returns the server's addresses from its provider, its private network and its network cards.
func recordedAddresses(s fleet.Server) (all []netip.Addr) {
	for _, text := range []string{s.IPv4, s.IPv6, s.Assignment.PrivateIP} {
		if addr, err := netip.ParseAddr(text); err == nil {
			all = append(all, addr)
		}
	}
	if net, err := netip.ParsePrefix(s.IPv6Net); err == nil {
		first := net.Masked().Addr().Next()
		all = append(all, first, first.Next())
	}
	for _, card := range s.Facts.NICs {
		for _, text := range card.Addresses {
			if addr, err := netip.ParsePrefix(text); err == nil && addr.Addr().IsGlobalUnicast() {
				all = append(all, addr.Addr())
			}
		}
	}
	return all
}

// unapprovedCSRFaults reports the kubelet certificate requests that we do not approve. checked is false if the requests could
// not be listed; another check reports that.
func unapprovedCSRFaults(
	ctx context.Context, r *operation.Runner, cluster fleet.Cluster, report ClusterReport,
) (all []fleet.Fault, checked bool, err error) {
	if report.Kubernetes.Problem != "" { // another request would only time out again
		return nil, false, nil
	}
	k, err := r.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return nil, false, nil
	}
	defer k.Close()
	pending, err := k.ServingRequests(ctx)
	if err != nil || len(pending) == 0 {
		return nil, err == nil, nil
	}
	servers, err := serversByHostname(ctx, r, cluster)
	if err != nil {
		return nil, true, err
	}
	reported := map[string]bool{}
	for _, csr := range pending {
		s, ours := servers[csr.Node]
		why := "does not come from a known node"
		if ours {
			why = csr.RejectReason(recordedAddresses(s))
		}
		if why == "" || reported[csr.Node] {
			continue
		}
		reported[csr.Node] = true
		if _, err := k.Node(ctx, csr.Node); !ours && fleet.KindOf(err) == fleet.NotFound { // a request outlives its node
			continue
		}
		all = append(all, fleet.Fault{
			ServerID: s.ID, Node: csr.Node, Check: unapprovedCSRCheck,
			Reason: "its kubelet serving certificate is not approved, so pod logs may fail: the request " + why,
			Hint:   fleet.Advicef("if the request is legitimate: %s", fleet.ExternalCommand("kubectl certificate approve %s", csr.Name)),
		})
	}
	return all, true, nil
}
