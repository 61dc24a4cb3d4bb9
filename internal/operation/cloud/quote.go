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
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// MaxServers is the most servers that one request may order.
const MaxServers = 100

// creationTime is how long Hetzner typically takes to create a server.
const creationTime = 15 * time.Second

// A Quote is a checked request, with today's prices.
type Quote struct {
	client.Quote
	Purchases []Purchase // a server of each role, for CheckPurchase

	request   client.NewServers
	accountID string
	cluster   fleet.Cluster // linked to the resources; a new one has a temporary ID
	planes    controlPlanes // before the request
	batches   []Batch
	pool      fleet.WorkerGroup // that the workers join, before they do; without a name if there is none
	replaced  []fleet.Order
	setup     manage.Setup
	resources []fleet.ResourceOrder
	deleted   []fleet.ResourceOrder // which some of resources replace
	facts     []string              // notes that are no warnings
}

// LinkedCluster returns the cluster as it awaits the quoted network and load balancer.
func (q *Quote) LinkedCluster() fleet.Cluster { return q.cluster }

// Quote returns what Create would order, and its monthly sum. It changes nothing.
func (o *Operations) Quote(ctx context.Context, n client.NewServers) (client.Quote, error) {
	q, err := o.quote(ctx, n)
	if err != nil {
		return client.Quote{}, err
	}
	return q.Quote, nil
}

func (o *Operations) quote(ctx context.Context, n client.NewServers) (*Quote, error) {
	if err := checkCounts(n); err != nil {
		return nil, err
	}
	c, err := o.clusterFor(ctx, n)
	if err != nil {
		return nil, err
	}
	a, err := o.Account(ctx, n.Account)
	if err != nil {
		return nil, err
	}
	q, err := o.QuoteFor(ctx, c, a, n)
	if err != nil {
		return nil, err
	}
	for _, p := range q.Purchases {
		if err := o.CheckPurchase(ctx, p); err != nil {
			return nil, err
		}
	}
	return q, nil
}

// QuoteFor quotes servers for a cluster and an account that need not be stored. The caller checks its Purchases.
func (o *Operations) QuoteFor(ctx context.Context, c fleet.Cluster, a fleet.Account, n client.NewServers) (*Quote, error) {
	project, catalog, err := o.OpenProject(ctx, a)
	if err != nil {
		return nil, err
	}
	q := &Quote{request: n, accountID: a.ID, cluster: c}
	q.Account, q.Cluster, q.NewCluster = a.Name, c.Name, n.NewCluster != nil
	if err := o.quoteResources(ctx, q, project, catalog); err != nil {
		return nil, err
	}
	if q.replaced, err = o.replacedOrders(ctx, c.ID, n); err != nil {
		return nil, err
	}
	if q.setup, err = o.Manager.PrepareSetup(ctx, q.cluster, n.NewCluster, a.ID); err != nil {
		return nil, err
	}
	if q.planes, err = o.countControlPlanes(ctx, c.ID, nil); err != nil {
		return nil, err
	}
	q.TokenWarning, q.Notes = q.setup.TokenWarning, append(q.Notes, q.setup.Notes...)

	p := Purchase{
		Cluster: q.cluster, AccountID: a.ID, Driver: project.Driver, Catalog: catalog,
		WithControlPlane: n.ControlPlanes > 0, Records: q.setup.Records,
	}
	planes := Batch{
		Count: n.ControlPlanes, Prefix: cmp.Or(n.Name, fleet.ControlPlanePrefix(c.Name)), peers: q.planes.assigned,
		OrderSpec: fleet.OrderSpec{Role: fleet.ControlPlane, Type: cmp.Or(n.ControlPlaneType, n.Type), Locations: n.Locations},
	}
	workers, err := o.workerBatch(ctx, q, catalog)
	if err != nil {
		return nil, err
	}
	for _, b := range []Batch{planes, workers} {
		if err := o.addToQuote(ctx, q, p, b); err != nil {
			return nil, err
		}
	}

	install, err := o.installs.EstimateCloudInstall(ctx, c)
	q.Seconds = int(math.Ceil((o.Paced(creationTime) + install).Seconds()))
	q.describe(catalog)
	return q, err
}

// describe sets the plan, and the released fields that say the same.
func (q *Quote) describe(catalog provider.Catalog) {
	n := q.request
	q.Monthly = client.Price(fleet.Price(q.Monthly).Rounded())
	q.Limits = describeLimits(catalog, q.Servers, q.resources)
	q.Replaces = lists.Map(q.replaced, func(order fleet.Order) client.Order { return DescribeOrder(order, q.Cluster) })
	q.Notes = slices.Concat(q.Notes, controlPlaneNotes(q.cluster, catalog, q.planes, q.Servers[:n.ControlPlanes]),
		volumeNotes(n.NewCluster, q.Servers[n.ControlPlanes:]))

	plan := resourceplan.OfQuote(q.Quote)
	plan.Notes = slices.Concat(q.facts, plan.Notes)
	if c := n.NewCluster; c != nil {
		runsPods := n.Workers > 0 || c.Setup != nil && c.Setup.ScheduleOnControlPlanes
		plan.Warnings = slices.Concat(plan.Warnings, clusterspec.Warnings(n.ControlPlanes, runsPods))
	}
	q.Plan, q.Notes = &plan, slices.Concat(q.facts, q.Notes)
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

func (o *Operations) addToQuote(ctx context.Context, q *Quote, p Purchase, b Batch) error {
	if b.Count == 0 {
		return nil
	}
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
		b.prices[offer.Location] = cmp.Or(b.Agreed, offer.Monthly)
	}
	orders, err := b.plan(highest, b.members)
	if err != nil {
		return err
	}
	p.OrderSpec, p.Name = b.OrderSpec, orders[0].Name
	q.Purchases = append(q.Purchases, p)

	var soldOut []string
	for _, order := range orders {
		offer := offers[slices.Index(b.Locations, order.Locations[0])]
		q.Servers = append(q.Servers, client.QuotedServer{
			Name: order.Name, Role: string(b.Role), Type: b.Type, Location: offer.Location, Monthly: client.Price(order.Agreed.Rounded()), SoldOut: offer.SoldOut,
		})
		q.Monthly = client.Price(fleet.Price(q.Monthly).Add(order.Agreed))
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
func controlPlaneNotes(
	c fleet.Cluster, catalog provider.Catalog, planes controlPlanes, added []client.QuotedServer,
) (notes []string) {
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
	existing := lists.Map(planes.assigned, func(s fleet.Server) string { return s.Location })
	planned := lists.Map(added, func(s client.QuotedServer) string { return s.Location })
	return append(notes, LocationWarnings(catalog, existing, planned)...)
}

// LocationWarnings warns if the control planes would be too close together, or too far apart.
func LocationWarnings(catalog provider.Catalog, existing, added []string) (notes []string) {
	all := slices.Concat(existing, added)
	counts, zones := map[string]int{}, map[string]bool{}
	for _, location := range all {
		counts[location]++
		if offer, err := catalog.FindBalancer(placement.CloudLocation(location)); err == nil {
			zones[offer.Zone] = true
		}
	}

	holdsQuorum := func(location string) bool { return 2*counts[location] >= len(all) }
	if i := slices.IndexFunc(added, holdsQuorum); i >= 0 && len(all) >= placement.ControlPlanes {
		notes = append(notes, fmt.Sprintf("%d of %d control planes will be in one data center, %s. "+
			"An outage there takes the cluster down. To avoid that, use three locations of one network zone.",
			counts[added[i]], len(all), added[i]))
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
