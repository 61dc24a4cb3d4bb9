package node

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// checkNoStrayNodes refuses while a machine that is not a member accepts the cluster's credentials. Without the record,
// nobody could log in to it.
func (o *Operations) checkNoStrayNodes(ctx context.Context, c fleet.Cluster) error {
	candidates, err := o.findStrayCandidates(rights.Unscoped(ctx), c)
	if err != nil {
		return err
	}
	unknown, err := o.findUnknownServers(ctx, c)
	if err != nil {
		return err
	}
	private := lists.Filter(candidates, isKnownOnlyPrivately)
	candidates = slices.Concat(unknown, slices.DeleteFunc(candidates, isKnownOnlyPrivately))

	runs := make([]bool, len(candidates))
	operation.ForEachParallel(len(candidates), func(i int) {
		s := candidates[i]
		s.Assignment.ClusterID = c.ID
		if o.Prober.Talos(ctx, s).Configured {
			_, err := o.BootID(ctx, s)
			runs[i] = err == nil
		}
	})
	if i := slices.Index(runs, true); i >= 0 {
		include := fleet.Advicef("%s", fleet.Command("server assign", candidates[i].Ref(), "--cluster", c.Name))
		if i < len(unknown) {
			include = fleet.Advicef("%s && %s", fleet.Command("account leftovers", "", "--take-over", unknown[i].Name), include)
		}
		return fleet.Errorf(fleet.Refused, "%s still runs as a node of cluster %s, but is not assigned to it", candidates[i].Name, c.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
			WithHint("power it off or delete it, and repeat the command. To remove it with the cluster, assign it first: %s", include)
	}
	if len(private) > 0 {
		return fleet.Errorf(fleet.Refused, "node %s is Ready in cluster %s at %s, but the manager does not know its server",
			private[0].Name, c.Name, private[0].IPv4).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
			WithHint("power it off or delete it, and repeat the command after a minute. " +
				"To remove it with the cluster, sync or add its server first")
	}
	return ctx.Err()
}

// isKnownOnlyPrivately reports whether a candidate has no record and a private address. The manager may be outside that
// network, so a failed probe would prove nothing.
func isKnownOnlyPrivately(s fleet.Server) bool {
	addr, err := netip.ParseAddr(s.IPv4)
	return s.ID == "" && err == nil && addr.IsPrivate()
}

// findUnknownServers asks the provider for servers that were ordered after the backup that the records come from. It
// omits those that have been assigned since.
func (o *Operations) findUnknownServers(ctx context.Context, c fleet.Cluster) (all []fleet.Server, err error) {
	servers, err := o.Store.Servers(rights.Unscoped(ctx), store.ServerFilter{WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	projects, err := o.projectsOf(ctx, c, nil)
	for _, p := range projects {
		unknown, err := p.UnknownServers(ctx, o.Now())
		if err != nil {
			return nil, err
		}
		for _, s := range unknown {
			s.AccountID = p.Account.ID
			isAssigned := slices.ContainsFunc(servers, func(known fleet.Server) bool {
				return known.AccountID == s.AccountID && known.ProviderID == s.ProviderID && known.Assignment.Assigned()
			})
			if !isAssigned {
				all = append(all, s)
			}
		}
	}
	return all, err
}

// findStrayCandidates returns the unassigned servers that were nodes, or are named like the cluster's ordered servers,
// or that Kubernetes lists. Kubernetes may also list nodes that have no record.
func (o *Operations) findStrayCandidates(ctx context.Context, c fleet.Cluster) (candidates []fleet.Server, err error) {
	var nodes []kube.Node
	_ = o.readKubernetesOnce(ctx, c, func(ctx context.Context, k *kube.Cluster) (err error) {
		nodes, err = k.Nodes(ctx)
		return err
	})

	servers, err := o.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	for _, s := range servers {
		runsOnServer := func(n kube.Node) bool { return n.Name == s.Hostname() || slices.ContainsFunc(n.IPs, s.HasAddress) }
		mayBeNode := s.WasNode() || strings.HasPrefix(s.Name, c.Name+"-") || slices.ContainsFunc(nodes, runsOnServer)
		if mayBeNode && !s.Assignment.Assigned() && s.MissingAt.IsZero() {
			candidates = append(candidates, s)
		}
		nodes = slices.DeleteFunc(nodes, runsOnServer)
	}
	for _, n := range nodes {
		if n.Ready && len(n.IPs) > 0 {
			candidates = append(candidates, fleet.Server{Name: n.Name, IPv4: n.IPs[0]})
		}
	}
	return candidates, err
}
