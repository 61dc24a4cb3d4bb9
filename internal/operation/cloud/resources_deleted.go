package cloud

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// findDeletedResources returns the orders of the network and the load balancer that were created for a cluster without
// servers, and deleted since. Hetzner may have given the address to another customer.
func (o *Operations) findDeletedResources(ctx context.Context, c fleet.Cluster) (deleted []fleet.ResourceOrder, err error) {
	if !c.BootstrappedAt.IsZero() { // its health reports that, and a recovery may need servers
		return nil, nil
	}
	orders, err := o.Store.ResourceOrders(ctx, c.ID)
	for _, order := range orders {
		if order.ProviderID == "" || order.ProviderID != c.LinkedID(order.Kind) {
			continue
		}
		if exists, err := o.resourceExists(ctx, order); err != nil {
			return nil, err
		} else if !exists {
			deleted = append(deleted, order)
		}
	}
	if err != nil || len(deleted) == 0 {
		return nil, err
	}

	servers, err := o.Store.CountServers(ctx, store.ServerFilter{ClusterID: c.ID})
	if servers > 0 {
		return nil, fleet.Errorf(fleet.Refused, "%s %s was deleted, and the servers of cluster %s were set up for it",
			deleted[0].Kind, deleted[0].Name, c.Name).
			WithHint("the cluster has never run, so start over: %s", fleet.Command("down", c.Name))
	}
	return deleted, err
}

func (o *Operations) resourceExists(ctx context.Context, order fleet.ResourceOrder) (bool, error) {
	driver, err := o.NetworkDriver(ctx, order.AccountID)
	if err != nil {
		return false, err
	}
	if order.Kind == fleet.NetworkOrder {
		all, err := driver.Networks(ctx)
		return slices.ContainsFunc(all, func(n provider.Network) bool { return n.ID == order.ProviderID }), err
	}
	if _, err = driver.LoadBalancer(ctx, order.ProviderID); fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return err == nil, err
}

// awaitAgain makes a cluster await the successors of its deleted resources.
func awaitAgain(c *fleet.Cluster, deleted []fleet.ResourceOrder) {
	for _, order := range deleted {
		if c.LinkedID(order.Kind) != order.ProviderID { // another request was faster
			continue
		}
		if order.Kind == fleet.BalancerOrder && c.Endpoint == c.Cloud.Balancer.Endpoint {
			c.Endpoint = fleet.PendingEndpoint
		}
		order.ProviderID = ""
		c.Link(order)
	}
}
