package teardown

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/duplicate"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/store"
)

// checkNoStrayNodes refuses while a machine that is not a member accepts the cluster's credentials. Without the record,
// nobody could log in to it.
func (o *clusters) checkNoStrayNodes(ctx context.Context, c fleet.Cluster, deletesRecord bool) error {
	candidates, listed, err := o.findStrayCandidates(rights.Unscoped(ctx), c)
	if err != nil {
		return err
	}
	unknown, err := o.findUnknownServers(ctx, c)
	if err != nil {
		return err
	}
	private := lists.Filter(candidates, isKnownOnlyPrivately)
	candidates = slices.Concat(unknown, slices.DeleteFunc(candidates, isKnownOnlyPrivately))

	runs := make([]fleet.ProbeResult, len(candidates))
	operation.ForEachParallel(len(candidates), func(i int) {
		s := candidates[i]
		s.Assignment.ClusterID = c.ID
		runs[i] = o.acceptsCredentials(ctx, s)
	})
	if i := slices.Index(runs, fleet.ProbeYes); i >= 0 {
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
	for i, s := range candidates {
		if !deletesRecord || runs[i] != fleet.ProbeUnknown || !listed[s.Name] && !o.wasLastIn(ctx, c, s) {
			continue
		}
		remedy := fleet.Advicef("power it off")
		if s.Provider == fleet.Manual { // no provider confirms that
			remedy = fleet.Advicef("if it is off, remove it: %s", fleet.Command("server remove", s.Ref()))
		}
		return fleet.Errorf(fleet.Refused, "%s does not answer, and may still run as a node of cluster %s", s.Name, c.Name).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
			WithHint("%s. Then repeat the command. Or keep the cluster's secrets: %s", remedy, fleet.Command("down", c.Name, "--keep-record"))
	}
	return ctx.Err()
}

// checkNoForeignMembers refuses to delete control planes whose votes the etcd of another record needs.
func (o *clusters) checkNoForeignMembers(ctx context.Context, c fleet.Cluster) error {
	others, err := duplicate.Find(ctx, o.Store, c)
	if len(others) == 0 {
		return err
	}
	own, err := o.runner.Etcd.PossibleMembers(ctx, c)
	if len(own) == 0 {
		return err
	}
	members := o.runner.Etcd.Inspect(ctx, c, own).Records()
	if len(members) == 0 {
		members = c.Health.Members
	}
	foreign, err := duplicate.Members(ctx, o.Store, c, own, members)
	if len(foreign) == 0 {
		return err
	}
	return fleet.Errorf(fleet.Refused, "etcd of cluster %s has the member %s, which belongs to another cluster record",
		c.Name, foreign[0].Name).
		WithCause(fleet.Cause{Code: fleet.CodeDuplicate}).
		WithHint("deleting its control planes together could stop both. First remove them one at a time, such as: %s",
			fleet.Command("server destroy", own[0].Ref()))
}

// wasLastIn reports whether a server was in the cluster, and no operation has removed it. Without any operation, as after
// a restore, it goes by the name.
func (o *clusters) wasLastIn(ctx context.Context, c fleet.Cluster, s fleet.Server) bool {
	last, err := operation.LastOperationOn(ctx, o.runner, s)
	if last.ID == "" {
		return err != nil || strings.HasPrefix(s.Name, c.Name+"-")
	}
	return last.ClusterID == c.ID && !operation.HasFreedServer(last)
}

// acceptsCredentials probes whether a server runs Talos with the CA of the cluster that it is assigned to.
func (o *clusters) acceptsCredentials(ctx context.Context, s fleet.Server) fleet.ProbeResult {
	if runs := operation.RunsConfiguredTalos(ctx, o.runner, s); runs != fleet.ProbeYes {
		return runs
	}
	_, err := operation.ConfirmedBootID(ctx, o.runner, s)
	return operation.ResultOfLogin(err)
}

// isKnownOnlyPrivately reports whether a candidate has no record and a private address. The manager may be outside that
// network, so a failed probe would prove nothing.
func isKnownOnlyPrivately(s fleet.Server) bool {
	addr, err := netip.ParseAddr(s.IPv4)
	return s.ID == "" && err == nil && addr.IsPrivate()
}

// findUnknownServers asks the provider for servers that were ordered after the backup that the records come from. It
// omits those that have been assigned since.
func (o *clusters) findUnknownServers(ctx context.Context, c fleet.Cluster) (all []fleet.Server, err error) {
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
// or that Kubernetes lists. Kubernetes may also list nodes that have no record. listed has the names that it knows.
func (o *clusters) findStrayCandidates(
	ctx context.Context, c fleet.Cluster,
) (candidates []fleet.Server, listed map[string]bool, err error) {
	listed = map[string]bool{}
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
			candidates, listed[s.Name] = append(candidates, s), slices.ContainsFunc(nodes, runsOnServer)
		}
		nodes = slices.DeleteFunc(nodes, runsOnServer)
	}
	for _, n := range nodes {
		if n.Ready && len(n.IPs) > 0 {
			candidates, listed[n.Name] = append(candidates, fleet.Server{Name: n.Name, IPv4: n.IPs[0]}), true
		}
	}
	return candidates, listed, err
}
