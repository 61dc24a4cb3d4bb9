package cloudproject

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Predecessor is what a project holds of an earlier cluster with the same name, from this manager or another.
type Predecessor struct {
	ControlPlanes []provider.Server
	Workers       []provider.Server
	Resources     []provider.Resource // its network and its API load balancer
}

// Names lists the resources. It is empty if there is no predecessor.
func (p Predecessor) Names() []string {
	servers := lists.Map(slices.Concat(p.ControlPlanes, p.Workers), func(s provider.Server) string { return "server " + s.Name })
	return append(servers, lists.Map(p.Resources, provider.Resource.Title)...)
}

// FindPredecessor looks for resources that a manager has created under the name of c, but for another record.
// pools has the prefixes of its node pools' servers.
func (p *Project) FindPredecessor(ctx context.Context, c fleet.Cluster, pools []string) (found Predecessor, err error) {
	listing, err := p.Driver.List(ctx)
	if err != nil {
		return found, err
	}
	own, err := p.store.Orders(rights.Unscoped(ctx), store.OrderFilter{ClusterID: c.ID})
	if err != nil {
		return found, err
	}
	for _, s := range listing.Servers {
		isOwn := slices.ContainsFunc(own, func(o fleet.Order) bool { return o.ID == s.Order })
		switch {
		case s.Order == "" || isOwn:
		case strings.HasPrefix(s.Name, fleet.ControlPlanePrefix(c.Name)+"-"):
			found.ControlPlanes = append(found.ControlPlanes, s)
		case slices.Contains(pools, fleet.NumberedPrefix(s.Name)):
			found.Workers = append(found.Workers, s)
		}
	}

	for _, kind := range []string{fleet.NetworkOrder, fleet.BalancerOrder} {
		switch r, err := p.Driver.ResourceNamed(ctx, provider.ResourceKind(kind), fleet.ResourceName(c.Name, kind)); {
		case fleet.KindOf(err) == fleet.NotFound:
		case err != nil:
			return found, err
		case r.Labels[provider.ClusterLabel] != "" && r.Labels[provider.ClusterLabel] != c.ID:
			found.Resources = append(found.Resources, r)
		}
	}
	return found, nil
}
