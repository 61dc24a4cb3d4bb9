package cloudproject

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// PlanResource returns the order for a cluster's network or API load balancer, at today's price. It refuses what would
// keep the cluster from using the resource, and stores nothing.
func (p *Project) PlanResource(
	ctx context.Context, catalog provider.Catalog, c fleet.Cluster, kind, location string,
) (fleet.ResourceOrder, error) {
	o := fleet.ResourceOrder{ClusterID: c.ID, AccountID: p.Account.ID, Kind: kind, Name: fleet.ResourceName(c.Name, kind), Location: location}
	offer, err := catalog.FindBalancer(location)
	if err != nil {
		return o, err
	}
	o.Zone, o.Agreed = offer.Zone, fleet.Price{Currency: offer.Monthly.Currency}
	if kind == fleet.BalancerOrder {
		o.Agreed = offer.Monthly
		if err := CheckFirewallAllowsBalancer(ctx, p.store, &c, o.Name); err != nil {
			return o, err
		}
	}
	c.Link(o)
	if err := CheckLinks(c); err != nil {
		return o, err
	}
	_, err = p.findOrdered(ctx, o)
	return o, err
}

// findOrdered returns the resource that an earlier attempt has created. Its ID is "" if the name is still free.
func (p *Project) findOrdered(ctx context.Context, o fleet.ResourceOrder) (provider.Resource, error) {
	r, err := p.Driver.ResourceNamed(ctx, provider.ResourceKind(o.Kind), o.Name)
	if fleet.KindOf(err) == fleet.NotFound {
		return r, nil
	}
	if err != nil {
		return r, err
	}
	use, err := p.loadResourceUse(rights.Unscoped(ctx), o.ClusterID)
	if isOurs := p.hasClusterLabels(r, o.ClusterID) && r.Zone == o.Zone && !use.linkedElsewhere[keyOf(r)]; isOurs || err != nil {
		return r, err
	}
	return r, p.nameTakenError(ctx, r, o.ClusterID)
}

// nameTakenError says where a resource comes from and what uses it, so that the user can decide whether to delete it.
func (p *Project) nameTakenError(ctx context.Context, r provider.Resource, clusterID string) error {
	servers, err := p.store.Servers(ctx, store.ServerFilter{AccountID: p.Account.ID, WithoutFacts: true})
	if err != nil {
		return err
	}
	var attached []string
	for _, s := range servers {
		if slices.Contains(r.Targets, s.ProviderID) {
			attached = append(attached, s.Name)
		}
	}
	what := r.Title()
	if owner := r.Labels[provider.ClusterLabel]; owner != "" && owner != clusterID {
		what += ", created for another cluster"
	}
	if len(attached) > 0 {
		what += "; attached servers: " + fleet.JoinTruncated(attached, 5)
	}
	return fleet.Errorf(fleet.Refused, "account %s already has a %s", p.Account.Name, what).
		WithHint("the manager needs that name. Rename it at https://console.hetzner.cloud, or delete it if it is unused")
}

func (p *Project) hasClusterLabels(r provider.Resource, clusterID string) bool {
	return r.Labels[provider.ManagerLabel] == p.Manager && r.Labels[provider.ClusterLabel] == clusterID
}

// CreateResource fills an order, and links the resource to its cluster. A name is unique in its project, so all
// attempts together create one resource.
func (p *Project) CreateResource(
	ctx context.Context, actor string, catalog provider.Catalog, o fleet.ResourceOrder, now time.Time,
) (provider.Resource, error) {
	r, err := p.findOrdered(ctx, o)
	if err == nil && r.ID == "" {
		if err = p.sendResourceOrder(ctx, catalog, o, now); err == nil {
			r, err = p.findOrdered(ctx, o)
		}
	}
	if err != nil {
		return r, err
	}
	if r.ID == "" || r.Kind == provider.Balancer && r.Address == "" {
		return r, fleet.Errorf(fleet.Unavailable, "Hetzner is still creating %s", r.Title())
	}

	o.ProviderID = r.ID
	link := func(c *fleet.Cluster) {
		if c.Link(o); r.Kind == provider.Balancer {
			c.Cloud.Balancer.Endpoint = fleet.EndpointAt(r.Address)
		}
	}
	return r, p.store.Edit(ctx, "record "+r.Title(), nil, func(e *store.Edit) error {
		if err := e.ChangeCluster(ctx, o.ClusterID, link); err != nil {
			return err
		}
		if err := e.SaveResourceOrder(ctx, o); err != nil {
			return err
		}
		text := fmt.Sprintf("created %s, id %s, for at most %s per month", r.Title(), r.ID, o.Agreed)
		return e.Audit(ctx, actor, "order.update", "cluster", o.ClusterID, text)
	})
}

// sendResourceOrder stores the order as sent before the call. It stays so unless the provider rejects the call.
func (p *Project) sendResourceOrder(
	ctx context.Context, catalog provider.Catalog, o fleet.ResourceOrder, now time.Time,
) error {
	offer, err := catalog.FindBalancer(o.Location)
	if err != nil {
		return err
	}
	if o.Kind == fleet.BalancerOrder && offer.Monthly.Exceeds(o.Agreed) {
		return fleet.Errorf(fleet.Refused, "load balancer %s now costs %s per month, more than the confirmed %s",
			o.Name, offer.Monthly, o.Agreed).WithHint("repeat the command to confirm the new cost")
	}
	c, err := p.store.Cluster(ctx, o.ClusterID)
	if err != nil {
		return err
	}
	networkID := ""
	if n := c.Cloud.Network; n.AccountID == o.AccountID && n.Zone == o.Zone {
		networkID = n.ID
	}

	save := func(o fleet.ResourceOrder) error {
		return p.store.Edit(ctx, "order "+o.Name, nil, func(e *store.Edit) error { return e.SaveResourceOrder(ctx, o) })
	}
	sent := o
	sent.SentAt = now
	if err := save(sent); err != nil {
		return err
	}
	err = p.Driver.CreateResource(ctx, o, p.Manager, networkID)
	_, rejected := errors.AsType[*provider.NotCreatedError](err)
	if rejected && fleet.KindOf(err) != fleet.Conflict { // an earlier attempt may have taken the name
		return cmp.Or(save(o), err)
	}
	return err
}

// CheckFirewallAllowsBalancer refuses a load balancer that the cluster's firewall would block.
func CheckFirewallAllowsBalancer(ctx context.Context, s *store.Store, c *fleet.Cluster, name string) error {
	firewall, err := s.Firewall(ctx, c.ID)
	if err == nil && firewall.Settings.RestrictsKubernetes() {
		return fleet.Errorf(fleet.Refused, "the firewall of %s restricts the Kubernetes API by CIDR, and would block load balancer %s", c.Name, name).
			WithHint("leave it open, protected by certificates: %s", fleet.Command("cluster firewall", c.Name, "on", "--kubernetes-cidr", "everywhere"))
	}
	return err
}

// CheckLinks refuses a Cloud network whose addresses could not be the private addresses of the cluster's servers.
func CheckLinks(c fleet.Cluster) error {
	private, privateErr := netip.ParsePrefix(c.PrivateNetwork)
	cloud, cloudErr := netip.ParsePrefix(c.Cloud.Network.Range)
	if privateErr == nil && cloudErr == nil && (private.Bits() > cloud.Bits() || !private.Contains(cloud.Addr())) {
		return fleet.Errorf(fleet.Invalid, "cluster %s: its private network %s does not contain Cloud network %s, which has %s", c.Name, private, c.CloudNetwork, cloud).
			WithHint("set the private network to %s, or leave it empty", cloud)
	}
	return nil
}
