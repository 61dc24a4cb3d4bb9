// Package privatenet connects servers to the Cloud network of their cluster, and refuses servers that cannot reach it.
// Its results are ordinary patches, which are saved during a server's install. So an installed node never changes.
package privatenet

import (
	"context"
	"net/netip"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Joiner plans and saves the network settings of new nodes.
type Joiner struct {
	*patches.Layers
	Drivers interface {
		Driver(ctx context.Context, accountID string) (provider.Driver, error)
	}
}

// cluster is a cluster with the facts about its network.
type cluster struct {
	fleet.Cluster
	network  netip.Prefix // invalid if it has no Cloud network
	saved    netip.Prefix // see fleet.NodeNetworkVariable
	members  []fleet.Server
	isNew    bool // no server has its machine config yet
	required bool // its nodes use the network, or will
}

// Required reports whether new nodes of a cluster must be in its Cloud network.
func (j Joiner) Required(ctx context.Context, clusterID string) (bool, error) {
	c, err := j.loadCluster(ctx, clusterID)
	return c.required, err
}

// loadCluster counts the candidates as members, because their assignments may not be saved yet.
func (j Joiner) loadCluster(ctx context.Context, id string, candidates ...fleet.Server) (c cluster, err error) {
	records, err := j.Renderer.Records(ctx)
	if err != nil {
		return c, err
	}
	c = cluster{Cluster: records.Clusters[id], saved: records.Layer(fleet.ScopeCluster, id).NodeNetwork()}
	c.network, _ = netip.ParsePrefix(c.Cloud.Network.Range)
	if !c.network.IsValid() && !c.saved.IsValid() {
		return c, nil
	}
	if c.members, err = j.Store.Servers(ctx, store.ServerFilter{ClusterID: id, IncludeMissing: true}); err != nil {
		return c, err
	}
	c.members = append(c.members, candidates...)
	c.isNew = c.BootstrappedAt.IsZero() && !slices.ContainsFunc(c.members, hasConfig)
	c.required, err = j.isRequired(ctx, c)
	return c, err
}

func hasConfig(s fleet.Server) bool { return s.IsNode() || s.IsUnadopted() }

func (j Joiner) isRequired(ctx context.Context, c cluster) (bool, error) {
	switch {
	case c.saved.Overlaps(c.network):
		return true, nil
	case c.saved.IsValid() && !c.isNew:
		return false, fleet.Errorf(fleet.Refused, "the nodes of cluster %s use %s, but that is no longer its Cloud network",
			c.Name, c.saved).
			WithHint("set it again: %s", fleet.Command("cluster update", c.Name, "--cloud-network", fleet.NamePlaceholder))
	case !c.network.IsValid():
		return false, nil
	}
	if pinned, err := j.hasPinnedMember(ctx, c); err != nil || pinned || !c.isNew {
		return pinned, err
	}

	isOutside := func(s fleet.Server) bool { return !s.InNetwork || s.AccountID != c.Cloud.Network.AccountID }
	if c.AwaitsNetwork() || !slices.ContainsFunc(c.members, isOutside) {
		return true, nil
	}
	// With the user's own network, a cluster that starts with servers outside of it uses public addresses.
	subnets, err := j.subnets(ctx, c)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return subnets.ClusterID == c.ID, err
}

// hasPinnedMember reports whether the kubelet or etcd of a Cloud server is pinned to the network.
func (j Joiner) hasPinnedMember(ctx context.Context, c cluster) (bool, error) {
	isInside := func(p netip.Prefix) bool { return p.Addr().IsPrivate() && p.Overlaps(c.network) }
	for _, s := range c.members {
		if s.Provider != fleet.HetznerCloud || !s.MissingAt.IsZero() {
			continue
		}
		if n, err := j.configuredNetwork(ctx, s); err != nil || slices.ContainsFunc(n.Subnets, isInside) {
			return err == nil, err
		}
	}
	return false, nil
}

// configuredNetwork returns the zero value for an invalid machine config, which other checks report.
func (j Joiner) configuredNetwork(ctx context.Context, s fleet.Server) (n fleet.NodeNetwork, err error) {
	cfg, err := j.Renderer.CollectInput(ctx, s)
	if err == nil {
		n, err = j.Renderer.Cache.NetworkOf(ctx, cfg.Input)
	}
	if fleet.KindOf(err) == fleet.Invalid {
		return n, nil
	}
	return n, err
}

func (j Joiner) driver(ctx context.Context, c cluster) (provider.SubnetDriver, error) {
	d, err := j.Drivers.Driver(rights.Unscoped(ctx), c.Cloud.Network.AccountID)
	if err != nil {
		return nil, err
	}
	driver, ok := d.(provider.SubnetDriver)
	if !ok {
		return nil, fleet.Errorf(fleet.Invalid, "the account of Cloud network %s has no networks", c.CloudNetwork)
	}
	return driver, nil
}

func (j Joiner) subnets(ctx context.Context, c cluster) (provider.Subnets, error) {
	driver, err := j.driver(ctx, c)
	if err != nil {
		return provider.Subnets{}, err
	}
	return driver.Subnets(ctx, c.Cloud.Network.ID)
}
