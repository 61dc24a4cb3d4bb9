package controlplanes

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// Plan is a checked change of a cluster's control planes.
type Plan struct {
	Spec fleet.ClusterSpec // afterwards
	clusterspec.Change

	cluster  fleet.Cluster
	options  verb.ControlPlaneOptions
	unfilled []fleet.Order       // which it cancels
	balancer fleet.ResourceOrder // zero unless it creates one
	each     fleet.Price         // of a new server
	highest  int                 // number in the names of the control planes so far
	purchase *cloud.Purchase
	warnings []string
	impacts  []kube.Impact // of the members that leave
}

// IsEmpty reports whether the plan changes only the spec.
func (p *Plan) IsEmpty() bool {
	return p.Change.IsEmpty() && len(p.unfilled) == 0 && p.balancer.Name == ""
}

// Plan checks a change of a running cluster. It asks the provider and etcd, and changes nothing.
func (ch *Changer) Plan(ctx context.Context, c fleet.Cluster, options verb.ControlPlaneOptions) (*Plan, error) {
	if c.BootstrappedAt.IsZero() {
		return nil, fleet.Errorf(fleet.Refused, "cluster %s is not running yet", c.Name).
			WithHint("finish its setup first: %s", fleet.Command("up", c.Name))
	}
	if err := ch.Store.CheckNotBeingDestroyed(ctx, c.ID); err != nil {
		return nil, err
	}
	saved, err := ch.Store.ClusterSpec(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	servers, err := ch.Store.ControlPlanes(ctx, c)
	if err != nil {
		return nil, err
	}
	servers = lists.Filter(servers, func(s fleet.Server) bool { return !s.Assignment.Draft })

	p := &Plan{cluster: c, options: options}
	account, err := ch.chooseSpec(ctx, p, saved.Of(c), servers)
	if err != nil {
		return nil, err
	}
	facts := clusterspec.Facts{
		Cluster: c.Name, Spec: p.Spec.ControlPlanes, FormerCount: saved.ControlPlanes.Count,
		Lost: verb.RecoverOptions{Lost: options.Lost}.LostServers(), Roll: options.Type != "",
	}
	if facts.Members, err = ch.observe(ctx, p, servers, facts.Lost); err != nil {
		return nil, err
	}
	if p.Change, err = clusterspec.Decide(facts); err != nil {
		return nil, err
	}

	changesOffer := !reflect.DeepEqual(p.Spec.ControlPlanes, saved.ControlPlanes)
	if changesOffer || p.purchases() > 0 {
		if err := ch.planPurchases(ctx, p, account); err != nil {
			return nil, err
		}
	}
	if saved.Exists() && !slices.Equal(saved.ControlPlanes.Locations, p.Spec.ControlPlanes.Locations) && len(p.Staying) > 0 {
		p.warnings = append(p.warnings, "The new locations apply only to new servers, and do not move "+fleet.JoinAnd(namesOf(p.Staying))+".")
	}
	if err := ch.planEndpoint(ctx, p); err != nil {
		return nil, err
	}
	if err := ch.planRemovals(ctx, p, servers); err != nil {
		return nil, err
	}
	return p, fleet.CheckMaxMonthly(p.Monthly(), options.MaxMonthly)
}

// chooseSpec sets the wanted spec: the options, over the saved spec, over what the cluster has.
func (ch *Changer) chooseSpec(
	ctx context.Context, p *Plan, spec fleet.ClusterSpec, servers []fleet.Server,
) (account fleet.Account, err error) {
	options, wanted := p.options, &spec.ControlPlanes
	if !spec.Exists() {
		spec = clusterspec.Infer(servers)
	}
	if options.Count != "" {
		if wanted.Count, err = strconv.Atoi(options.Count); err != nil {
			return account, fleet.Errorf(fleet.Invalid, "the count %q is not a number", options.Count).WithHint("use 1, 3 or 5")
		}
	}
	if *wanted = clusterspec.Override(*wanted, options.Type, options.Location); wanted.Type == "" || len(wanted.Locations) == 0 {
		return account, fleet.Errorf(fleet.Invalid, "cluster %s has no Cloud control plane to take a type and a location from", p.cluster.Name).
			WithHint("specify both, such as --type cpx22 --location fsn1")
	}
	if err := clusterspec.CheckCount(wanted.Count); err != nil {
		return account, fleetfile.AtField("count", err)
	}

	account, err = ch.Orders.Account(ctx, cmp.Or(options.Account, spec.AccountID))
	spec.ClusterID, spec.AccountID = p.cluster.ID, account.ID
	spec.CreateLoadBalancer = spec.CreateLoadBalancer || options.CreateLoadBalancer
	p.Spec = spec
	return account, err
}

func (p *Plan) purchases() int { return len(p.Add) + p.Successors() }

// planPurchases reads today's price, and refuses a server that could not join.
func (ch *Changer) planPurchases(ctx context.Context, p *Plan, account fleet.Account) error {
	spec, prefix := p.Spec.ControlPlanes, fleet.ControlPlanePrefix(p.cluster.Name)
	project, catalog, err := ch.Orders.OpenProject(ctx, account)
	if err != nil {
		return err
	}
	if p.each, err = cloud.HighestPrice(catalog, spec.Type, spec.Locations...); err != nil {
		return err
	}
	// Also without a purchase: otherwise the mistake would show only in a repair.
	err = cloud.CheckFitsNetwork(catalog, p.cluster, fleet.ControlPlane, account.ID, spec.Type, spec.Locations)
	if err != nil || p.purchases() == 0 {
		return err
	}
	if err := project.CheckAllKnown(ctx, ch.Now()); err != nil { // the records may be older than the control planes
		return err
	}
	freed := lists.Map(p.unfilled, func(o fleet.Order) string { return o.Name })
	if p.highest, err = ch.Store.HighestNumber(ctx, prefix, freed...); err != nil {
		return err
	}

	var planned []string
	for _, locations := range p.newServers() {
		planned = append(planned, locations[0])
	}
	staying := lists.Filter(p.Staying, func(m clusterspec.Member) bool { return m.Location != "" })
	p.warnings = cloud.LocationWarnings(catalog, lists.Map(staying, func(m clusterspec.Member) string { return m.Location }), planned)
	p.purchase = &cloud.Purchase{
		OrderSpec: fleet.OrderSpec{Role: fleet.ControlPlane, Type: spec.Type, Locations: spec.Locations},
		Name:      fmt.Sprintf("%s-%d", prefix, p.highest+1), Cluster: p.cluster,
		AccountID: account.ID, Driver: project.Driver, Catalog: catalog,
	}
	return ch.Orders.CheckPurchase(ctx, *p.purchase)
}

// Purchase returns the next control plane, or nil if the plan buys none.
func (p *Plan) Purchase() *cloud.Purchase { return p.purchase }

// newServers returns the locations of each server that the plan buys, in the order in which it does.
func (p *Plan) newServers() [][]string {
	all := slices.Clone(p.Add)
	for _, r := range p.Replace {
		if r.Locations != nil {
			all = append(all, r.Locations)
		}
	}
	return all
}

// planEndpoint refuses a change of the endpoint that would fail only after servers are bought.
func (ch *Changer) planEndpoint(ctx context.Context, p *Plan) (err error) {
	addsBalancer := p.options.CreateLoadBalancer && !cloud.HasBalancer(p.cluster)
	if addsBalancer {
		if p.balancer, err = ch.Orders.PlaceBalancer(ctx, p.cluster, p.Spec.AccountID); err != nil {
			return err
		}
	}
	if !addsBalancer && !slices.ContainsFunc(p.Leaving(), isEndpoint) {
		return nil
	}
	return ch.Endpoints.CheckEndpointCanMove(ctx, p.cluster, false)
}

func isEndpoint(m clusterspec.Member) bool { return m.IsEndpoint }

// planRemovals refuses protected servers, and assesses what depends on the members that leave.
func (ch *Changer) planRemovals(ctx context.Context, p *Plan, servers []fleet.Server) error {
	leaving, byID := p.Leaving(), lists.KeyBy(servers, func(s fleet.Server) string { return s.ID })
	if len(leaving) == 0 {
		return nil
	}
	stop := kube.Stop{Fate: kube.Leaves, Successors: map[string]bool{}}
	for _, m := range leaving {
		s := byID[m.ID]
		own, err := ch.Servers.OwnershipOf(ctx, s)
		if err != nil {
			return err
		}
		if err := own.CheckUnprotected(); err != nil {
			return err
		}
		stop.Gone = append(stop.Gone, cmp.Or(s.Hostname(), m.Name))
		stop.Successors[s.Hostname()] = slices.Contains(p.Spec.ControlPlanes.Locations, m.Location)
	}

	snapshot, err := ch.Workloads.DrainSnapshot(ctx, p.cluster)
	if err != nil {
		return fleet.Errorf(fleet.Refused, "cannot tell which workloads depend on the control planes: %w", err).
			WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).
			WithHint("if the API stays unreachable, find the cause: %s", fleet.Command("cluster health", p.cluster.Name))
	}
	p.impacts = snapshot.AssessInTurn(stop, stop.Gone...)
	return nil
}

// Monthly returns the cost that needs confirmation: all Cloud control planes, the extra server of a roll, and a new load
// balancer. It is zero if the plan buys nothing.
func (p *Plan) Monthly() (sum fleet.Price) {
	if p.balancer.Name != "" {
		sum = p.balancer.Agreed
	}
	if p.purchases() == 0 {
		return sum
	}
	sum = sum.Add(p.each.Times(len(p.Add)))
	for _, m := range p.Staying {
		sum = sum.Add(p.priceOf(m))
	}
	if p.Successors() > 0 {
		sum = sum.Add(p.each)
	}
	for _, r := range p.Replace { // as in a node pool, it counts at its own price or its successor's, whichever is higher
		if own := p.priceOf(r.Old); own.Exceeds(p.each) {
			sum = sum.Add(own)
		} else if r.Locations != nil {
			sum = sum.Add(p.each)
		}
	}
	return sum.Rounded()
}

// priceOf falls back on the price of a new server for a Cloud server without an order.
func (p *Plan) priceOf(m clusterspec.Member) fleet.Price {
	if m.Type == "" {
		return fleet.Price{}
	}
	return cmp.Or(m.Monthly, p.each)
}
