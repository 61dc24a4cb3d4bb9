package cloud

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// MaxServers is the most servers that one request may order.
const MaxServers = 100

// creationTime is how long Hetzner typically takes to create a server.
const creationTime = 15 * time.Second

// A quote is a checked request, with today's prices.
type quote struct {
	client.Quote
	accountID string
	clusterID string // meaningless for a new cluster
	batches   []Batch
	replaced  []fleet.Order
	setup     manage.Setup
	resources []fleet.ResourceOrder
	deleted   []fleet.ResourceOrder // which some of resources replace
}

// Quote returns what Create would order, and its monthly sum. It changes nothing.
func (o *Operations) Quote(ctx context.Context, n client.NewServers) (client.Quote, error) {
	q, err := o.quote(ctx, n)
	return q.Quote, err
}

func (o *Operations) quote(ctx context.Context, n client.NewServers) (q quote, err error) {
	if err := checkCounts(n); err != nil {
		return q, err
	}
	c, err := o.clusterFor(ctx, n)
	if err != nil {
		return q, err
	}
	a, err := o.Account(ctx, n.Account)
	if err != nil {
		return q, err
	}
	p := Purchase{Cluster: c, AccountID: a.ID, WithControlPlane: n.ControlPlanes > 0}
	if p.Driver, err = o.CloudDriver(ctx, a.ID); err != nil {
		return q, err
	}
	if p.Catalog, err = p.Driver.Catalog(ctx); err != nil {
		return q, err
	}

	q = quote{Quote: client.Quote{Account: a.Name, Cluster: c.Name, NewCluster: n.NewCluster != nil}, accountID: a.ID, clusterID: c.ID}
	if err := o.quoteResources(ctx, &q, &p, n); err != nil {
		return quote{}, err
	}
	if q.replaced, err = o.replacedOrders(ctx, c.ID, n); err != nil {
		return quote{}, err
	}
	for _, order := range q.replaced {
		q.Replaces = append(q.Replaces, DescribeOrder(order, c.Name))
	}
	if q.setup, err = o.Manager.PrepareSetup(ctx, p.Cluster, n.NewCluster, a.ID); err != nil {
		return quote{}, err
	}
	p.Records, q.TokenWarning, q.Notes = q.setup.Records, q.setup.TokenWarning, append(q.Notes, q.setup.Notes...)
	planes, err := o.countControlPlanes(ctx, c.ID, nil)
	if err != nil {
		return quote{}, err
	}
	for _, b := range []Batch{
		{
			Count: n.ControlPlanes, Prefix: cmp.Or(n.Name, c.Name+"-control-plane"), peers: planes.assigned,
			OrderSpec: fleet.OrderSpec{Role: fleet.ControlPlane, Type: cmp.Or(n.ControlPlaneType, n.Type)},
		},
		{Count: n.Workers, Prefix: cmp.Or(n.Name, c.Name+"-worker"), OrderSpec: fleet.OrderSpec{Role: fleet.Worker, Type: n.Type}},
	} {
		if b.Locations = n.Locations; b.Count == 0 {
			continue
		}
		if err := o.addToQuote(ctx, &q, p, b); err != nil {
			return quote{}, err
		}
	}
	q.Monthly = client.Price(fleet.Price(q.Monthly).Rounded())
	q.Limits = describeLimits(p.Catalog, q.Servers, q.resources)
	install, err := o.installs.EstimateCloudInstall(ctx, c)
	if err != nil {
		return quote{}, err
	}
	q.Seconds = int(math.Ceil((o.Paced(creationTime) + install).Seconds()))

	notes := controlPlaneNotes(p, planes, q.Servers[:n.ControlPlanes])
	q.Notes = slices.Concat(q.Notes, notes, volumeNotes(n.NewCluster, q.Servers[n.ControlPlanes:]))
	return q, nil
}

func checkCounts(n client.NewServers) error {
	switch total := n.ControlPlanes + n.Workers; {
	case min(n.ControlPlanes, n.Workers) < 0 || total < 1 || max(n.ControlPlanes, n.Workers, total) > MaxServers:
		return fleet.Errorf(fleet.Invalid, "a request can create 1 to %d servers", MaxServers)
	case n.Name != "" && n.ControlPlanes > 0 && n.Workers > 0:
		return fleet.Errorf(fleet.Invalid, "control planes and workers cannot share the name %q", n.Name).WithHint("omit the name, or create each role separately")
	case n.NewCluster != nil && n.Cluster != "":
		return fleet.Errorf(fleet.Invalid, "the servers cannot join both cluster %s and a new one", n.Cluster)
	case n.NewCluster != nil && n.NewCluster.Secrets != "":
		return fleet.Errorf(fleet.Invalid, "cluster %s has existing secrets, so it is not new", n.NewCluster.Name).WithHint("create the cluster first, and then its servers")
	case n.NewCluster != nil && n.NewCluster.Endpoint == "" && n.ControlPlanes == 0:
		return fleet.Errorf(fleet.Invalid, "the new cluster %s needs a control plane", n.NewCluster.Name)
	}
	return nil
}

// clusterFor returns the cluster that the servers join. A new one is not saved.
func (o *Operations) clusterFor(ctx context.Context, n client.NewServers) (fleet.Cluster, error) {
	if n.Cluster != "" {
		return o.Store.Cluster(ctx, n.Cluster)
	}
	all, err := o.Store.Clusters(ctx)
	switch {
	case err != nil:
		return fleet.Cluster{}, err
	case n.NewCluster != nil && slices.ContainsFunc(all, func(c fleet.Cluster) bool { return c.Name == n.NewCluster.Name }):
		return fleet.Cluster{}, fleet.Errorf(fleet.Conflict, "cluster %q already exists", n.NewCluster.Name).WithHint("choose another name")
	case n.NewCluster != nil:
		newCluster := *n.NewCluster
		newCluster.Endpoint = cmp.Or(newCluster.Endpoint, fleet.PendingEndpoint)
		return o.Manager.PreviewCluster(ctx, newCluster)
	case len(all) == 1:
		return all[0], nil
	case len(all) == 0:
		return fleet.Cluster{}, fleet.Errorf(fleet.Invalid, "there is no cluster for the servers to join").WithHint("create a cluster with its servers: %s", fleet.Command("up", ""))
	}
	return fleet.Cluster{}, fleet.Errorf(fleet.Invalid, "there are %d clusters", len(all)).WithHint("specify one: --cluster %s", all[0].Name).WithSuggestedField("cluster")
}

func (o *Operations) addToQuote(ctx context.Context, q *quote, p Purchase, b Batch) error {
	offers, err := p.Catalog.FindOffers(b.Type, b.Locations)
	if err != nil {
		return err
	}
	var freedNames []string
	for _, order := range q.replaced {
		freedNames = append(freedNames, order.Name)
	}
	highest, err := o.Store.HighestNumber(ctx, b.Prefix, freedNames...)
	if err != nil {
		return err
	}
	b.prices = map[string]fleet.Price{}
	for _, offer := range offers {
		b.prices[offer.Location] = offer.Monthly
	}
	orders, err := b.plan(highest, nil)
	if err != nil {
		return err
	}
	p.OrderSpec, p.Name = b.OrderSpec, orders[0].Name
	if err := o.CheckPurchase(ctx, p); err != nil {
		return err
	}

	var soldOut []string
	for _, order := range orders {
		offer := offers[slices.Index(b.Locations, order.Locations[0])]
		q.Servers = append(q.Servers, client.QuotedServer{
			Name: order.Name, Role: string(b.Role), Type: b.Type, Location: offer.Location, Monthly: client.Price(offer.Monthly.Rounded()), SoldOut: offer.SoldOut,
		})
		q.Monthly = client.Price(fleet.Price(q.Monthly).Add(offer.Monthly))
		if offer.SoldOut && !slices.Contains(soldOut, offer.Location) {
			soldOut = append(soldOut, offer.Location)
		}
	}
	note := fmt.Sprintf("Hetzner reports %s as sold out in %s. Orders often succeed anyway.", b.Type, strings.Join(soldOut, ", "))
	if len(soldOut) > 0 && !slices.Contains(q.Notes, note) {
		q.Notes = append(q.Notes, note)
	}
	q.batches = append(q.batches, b)
	return nil
}

// controlPlaneNotes warns if the added control planes give less availability than users expect.
func controlPlaneNotes(p Purchase, planes controlPlanes, added []client.QuotedServer) (notes []string) {
	c := p.Cluster
	if len(added) == 0 {
		return nil
	}
	total := planes.expected() + len(added)
	if total%2 == 0 {
		notes = append(notes, fmt.Sprintf("Cluster %s will have %d control planes, which tolerate no more failures than %d.", c.Name, total, total-1))
	}
	if total >= 3 && c.HasSingleEndpoint(planes.assigned) {
		notes = append(notes, fleet.SingleEndpointWarning(c.Name))
	}
	return append(notes, locationNotes(p.Catalog, planes.assigned, added)...)
}

// locationNotes warns if the control planes would be too close together, or too far apart.
func locationNotes(catalog provider.Catalog, existing []fleet.Server, added []client.QuotedServer) (notes []string) {
	all := lists.Map(existing, func(s fleet.Server) string { return s.Location })
	for _, s := range added {
		all = append(all, s.Location)
	}
	counts, zones := map[string]int{}, map[string]bool{}
	for _, location := range all {
		counts[location]++
		if offer, err := catalog.FindBalancer(placement.CloudLocation(location)); err == nil {
			zones[offer.Zone] = true
		}
	}

	holdsQuorum := func(s client.QuotedServer) bool { return 2*counts[s.Location] >= len(all) }
	if i := slices.IndexFunc(added, holdsQuorum); i >= 0 && len(all) >= placement.ControlPlanes {
		notes = append(notes, fmt.Sprintf("%d of %d control planes will be in one data center, %s. "+
			"An outage there takes the cluster down. To avoid that, use three locations of one network zone.",
			counts[added[i].Location], len(all), added[i].Location))
	}
	if len(zones) > 1 {
		notes = append(notes, fmt.Sprintf("The control planes will span network zones (%s). "+
			"That latency slows etcd writes and can trigger leader elections. Use locations of one zone.",
			strings.Join(slices.Sorted(maps.Keys(zones)), ", ")))
	}
	return notes
}

// describeLimits says what the servers count against the project's limits, which Hetzner's API does not report.
func describeLimits(catalog provider.Catalog, servers []client.QuotedServer, resources []fleet.ResourceOrder) string {
	balancers := len(lists.Filter(resources, func(o fleet.ResourceOrder) bool { return o.Kind == fleet.BalancerOrder }))
	var shared, dedicated int
	for _, s := range servers {
		if t, _ := catalog.FindType(s.Type); t.Dedicated {
			dedicated += t.Cores
		} else {
			shared += t.Cores
		}
	}
	var parts []string
	add := func(n int, one, many string) {
		if n == 1 {
			parts = append(parts, "1 "+one)
		} else if n > 1 {
			parts = append(parts, fmt.Sprint(n, " ", many))
		}
	}
	add(len(servers), "server", "servers")
	add(shared, "shared vCPU", "shared vCPUs")
	add(dedicated, "dedicated vCPU", "dedicated vCPUs")
	add(len(servers)+balancers, "IPv4 address", "IPv4 addresses")
	add(len(servers)+balancers, "IPv6 network", "IPv6 networks") // Primary IPs too
	add(balancers, "load balancer", "load balancers")
	return "Your Hetzner limits must leave room for " + strings.Join(parts, ", ") + ": " + LimitsURL
}

// volumeNotes warns if a pod with a Cloud volume could not move to another worker of a new cluster.
func volumeNotes(c *client.NewCluster, workers []client.QuotedServer) []string {
	counts := map[string]int{}
	for _, s := range workers {
		counts[s.Location]++
	}
	hasVolumes := c != nil && c.Setup != nil && slices.Contains(c.Setup.Addons, client.AddonCSI)
	hasLoneWorker := len(counts) > 1 && slices.Min(slices.Collect(maps.Values(counts))) == 1
	if !hasVolumes || !hasLoneWorker {
		return nil
	}
	return []string{"A Cloud volume cannot leave its location, so its pod needs a second worker there to fail over."}
}
