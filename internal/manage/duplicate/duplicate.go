// Package duplicate finds cluster records that stand for the same real cluster, because they share a CA or an endpoint.
// Nodes of such records join one etcd, and their add-ons overwrite each other.
package duplicate

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Record is another record of a cluster.
type Record struct {
	fleet.Cluster
	SharesCA      bool           // otherwise only the endpoint
	ControlPlanes []fleet.Server // never empty
}

// Shared returns "CA" or "endpoint".
func (r Record) Shared() string {
	if r.SharesCA {
		return "CA"
	}
	return "endpoint"
}

// IsOlderThan reports whether r was created before c, which need not be stored.
func (r Record) IsOlderThan(c fleet.Cluster) bool {
	return c.CreatedAt.IsZero() || r.CreatedAt.Before(c.CreatedAt) || r.CreatedAt.Equal(c.CreatedAt) && r.ID < c.ID
}

// Find returns the other records of c with control planes that may run, as far as the records tell.
func Find(ctx context.Context, s *store.Store, c fleet.Cluster) (found []Record, err error) {
	ctx = rights.Unscoped(ctx)
	all, err := s.Clusters(ctx)
	if all = lists.Filter(all, func(other fleet.Cluster) bool { return other.ID != c.ID }); len(all) == 0 {
		return nil, err
	}
	sharesCA := machineconfig.CAMatcher(&c)
	for _, other := range all {
		r := Record{Cluster: other, SharesCA: sharesCA(&other)}
		if sharesEndpoint := other.Endpoint == c.Endpoint && c.Endpoint != fleet.PendingEndpoint; !sharesEndpoint && !r.SharesCA {
			continue
		}
		planes, err := s.ControlPlanes(ctx, other)
		if err != nil {
			return nil, err
		}
		if r.ControlPlanes = lists.Filter(planes, mayRun); len(r.ControlPlanes) > 0 {
			found = append(found, r)
		}
	}
	return found, nil
}

func mayRun(s fleet.Server) bool {
	hasTalos := s.IsNode() || s.IsUnadopted() || s.State == fleet.Installing
	return hasTalos && !s.IsLost()
}

// FindLive is like Find, without the control planes that their provider confirms as off or deleted.
func FindLive(ctx context.Context, s *store.Store, drivers cloudproject.DriverSource, c fleet.Cluster) ([]Record, error) {
	found, err := Find(ctx, s, c)
	for i := range found {
		found[i].ControlPlanes = slices.DeleteFunc(found[i].ControlPlanes, func(plane fleet.Server) bool {
			power, err := cloudproject.PowerOf(rights.Unscoped(ctx), drivers, plane)
			return err == nil && power == fleet.PowerOff
		})
	}
	return lists.Filter(found, func(r Record) bool { return len(r.ControlPlanes) > 0 }), err
}

// CheckIsOriginal refuses a record that duplicates an older one with live control planes.
func CheckIsOriginal(ctx context.Context, s *store.Store, drivers cloudproject.DriverSource, c fleet.Cluster) error {
	found, err := FindLive(ctx, s, drivers, c)
	i := slices.IndexFunc(found, func(r Record) bool { return r.IsOlderThan(c) })
	if i < 0 {
		return err
	}
	r := found[i]
	separate := fleet.Advicef("create it again without imported secrets")
	if !r.SharesCA {
		separate = fleet.Advicef("give it its own endpoint: %s", fleet.Command("cluster endpoint", c.Name, "https://HOST:6443"))
	}
	return fleet.Errorf(fleet.Refused, "cluster %s has the same %s as cluster %s, whose control plane %s may be running",
		c.Name, r.Shared(), r.Name, r.ControlPlanes[0].Name).
		WithCause(fleet.Cause{Code: fleet.CodeDuplicate}).
		WithHint("if %s should be a separate cluster, %s. If %s is lost, recover it in place: %s",
			c.Name, separate, r.Name, fleet.Command("cluster recover", r.Name))
}

// Members returns the control planes of other records that are among the etcd members of c. own lists those of c.
func Members(
	ctx context.Context, s *store.Store, c fleet.Cluster, own []fleet.Server, members []fleet.EtcdMember,
) (foreign []fleet.Server, err error) {
	isNamed := func(name string) func(fleet.Server) bool {
		return func(plane fleet.Server) bool { return plane.Hostname() == name }
	}
	members = lists.Filter(members, func(m fleet.EtcdMember) bool { return !slices.ContainsFunc(own, isNamed(m.Name)) })
	if len(members) == 0 {
		return nil, nil
	}
	found, err := Find(ctx, s, c)
	for _, r := range lists.Filter(found, func(r Record) bool { return r.SharesCA }) {
		for _, m := range members {
			foreign = append(foreign, lists.Filter(r.ControlPlanes, isNamed(m.Name))...)
		}
	}
	return foreign, err
}
