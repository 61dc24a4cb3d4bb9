package cloud

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

const networkNote = "The private network holds up to 100 servers, from this project and network zone only. " +
	"Dedicated servers can join through a vSwitch (eu-central only); servers of other providers cannot."

// quoteResources adds the network and the load balancer to q, and links its cluster to them. That includes a resource
// that an earlier request has ordered in vain, because it is created before the next server.
func (o *Operations) quoteResources(ctx context.Context, q *Quote, project *cloudproject.Project, catalog provider.Catalog) error {
	c, n := &q.cluster, q.request
	deleted, err := o.findDeletedResources(ctx, *c)
	if err != nil {
		return err
	}
	q.deleted = deleted
	awaitAgain(c, deleted)
	kinds, err := o.resourcesToCreate(ctx, *c, n)
	if err != nil {
		return err
	}
	if len(kinds) == 0 {
		return o.noteDeletedNetwork(ctx, q, *c)
	}
	offers, err := catalog.FindOffers(cmp.Or(n.ControlPlaneType, n.Type), n.Locations)
	if err != nil {
		return err
	}
	earlier, err := o.Store.ResourceOrders(ctx, c.ID)
	if err != nil {
		return err
	}

	for _, kind := range kinds {
		order, err := project.PlanResource(ctx, catalog, *c, kind, offers[0].Location)
		if err != nil {
			return err
		}
		for _, sent := range earlier {
			if mayExist := sent.Kind == kind && c.Awaits(sent) && !sent.SentAt.IsZero(); mayExist && !slices.Contains(deleted, sent) {
				sent.Agreed = order.Agreed
				order = sent
			}
		}
		c.Link(order)
		q.addResource(order)
	}
	return nil
}

// noteDeletedNetwork warns if the kept record of a private cluster is about to become a public one.
func (o *Operations) noteDeletedNetwork(ctx context.Context, q *Quote, c fleet.Cluster) error {
	if q.NewCluster || c.CloudNetwork != "" {
		return nil
	}
	layer, err := o.Store.Layer(ctx, fleet.ScopeCluster, c.ID)
	if layer.NodeNetwork().IsValid() {
		q.Notes = append(q.Notes, "The cluster's private network was deleted, so the new nodes use public addresses. "+
			"To recreate it, run up with --production or --create-network.")
	}
	return err
}

// resourcesToCreate returns the kinds that the cluster lacks, and that n or an earlier request has asked for.
func (o *Operations) resourcesToCreate(
	ctx context.Context, c fleet.Cluster, n client.NewServers,
) (kinds []string, err error) {
	addsNetwork, addsBalancer := n.CreateNetwork && c.CloudNetwork == "", n.CreateLoadBalancer && c.LoadBalancer == ""
	if addsNetwork || c.AwaitsNetwork() {
		kinds = append(kinds, fleet.NetworkOrder)
	}
	if addsBalancer || c.AwaitsBalancer() {
		kinds = append(kinds, fleet.BalancerOrder)
	}
	if !addsNetwork && !addsBalancer {
		return kinds, nil
	}

	reason, err := o.Manager.InUseReason(ctx, c)
	switch {
	case reason != "":
		return nil, fleet.Errorf(fleet.Refused, "cluster %s is not new: %s", c.Name, reason).
			WithHint("order the servers without a new network or load balancer")
	case addsBalancer && c.Endpoint != fleet.PendingEndpoint:
		return nil, fleet.Errorf(fleet.Invalid, "cluster %s has the endpoint %s, so it would not use a new load balancer",
			c.Name, c.Endpoint).
			WithHint("omit one of them. You can change the endpoint once the cluster is running")
	}
	return kinds, err
}

// ResourceRow returns the row for a new network or load balancer.
func ResourceRow(order fleet.ResourceOrder) client.ResourceChange {
	row := client.ResourceChange{
		Kind: order.Kind, Name: order.Name, Action: client.ActionCreate,
		After: fleet.NewNetworkRange + " in " + order.Zone, Monthly: client.Price(order.Agreed.Rounded()),
	}
	if order.Kind == fleet.BalancerOrder {
		row.After = provider.BalancerType + " in " + order.Location
	}
	return row
}

func (q *Quote) addResource(order fleet.ResourceOrder) {
	row, note := ResourceRow(order), networkNote
	if order.Kind == fleet.BalancerOrder {
		note = fleet.BalancerNote
	}
	q.resources, q.facts = append(q.resources, order), append(q.facts, note)
	q.Resources = append(q.Resources, client.QuotedResource{Kind: row.Kind, Name: row.Name, Details: row.After, Monthly: row.Monthly})
	q.Monthly = client.Price(fleet.Price(q.Monthly).Add(order.Agreed))
}

// orderResources stores the resources of a quote, and makes the cluster await them.
func orderResources(ctx context.Context, e *store.Edit, q *Quote, clusterID string) error {
	for _, order := range q.resources {
		order.ClusterID = clusterID
		exists := false // an earlier request may have created it since the quote
		err := e.ChangeCluster(ctx, clusterID, func(c *fleet.Cluster) {
			awaitAgain(c, q.deleted)
			if exists = c.LinkedID(order.Kind) != ""; !exists {
				c.Link(order)
			}
		})
		if err != nil {
			return err
		}
		if exists {
			continue
		}
		if err := e.SaveResourceOrder(ctx, order); err != nil {
			return err
		}
	}
	return nil
}

// ensureResources creates what the cluster awaits, once in a pass. An error stops or delays each order that needs it.
func (p *pass) ensureResources(ctx context.Context, order fleet.Order) error {
	p.resourcesOnce.Do(func() { p.resourcesErr = p.createResources(ctx, order) })
	return p.resourcesErr
}

func (p *pass) createResources(ctx context.Context, server fleet.Order) error {
	c, err := p.Store.Cluster(ctx, server.ClusterID)
	if err != nil {
		return err
	}
	orders, err := p.Store.ResourceOrders(ctx, c.ID)
	for _, order := range lists.Filter(orders, c.Awaits) {
		if server.GroupID != "" { // the cost of a node pool does not include it
			return fleet.Errorf(fleet.Refused, "%s %s was ordered, but never created", order.Kind, order.Name).
				WithHint("remove it from the settings of cluster %s", c.Name)
		}
		catalog, err := p.catalog(ctx, order.AccountID)
		if err != nil {
			return err
		}
		project, err := cloudproject.Open(ctx, p.Store, p.Drivers, order.AccountID)
		if err != nil {
			return err
		}
		r, err := project.CreateResource(ctx, server.Actor, catalog, order, p.Now())
		if err != nil {
			return err
		}
		p.run.Log(ctx, "created %s (%s)", r.Title(), r.Detail)
	}
	return err
}
