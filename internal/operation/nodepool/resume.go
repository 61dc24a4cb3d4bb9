package nodepool

import (
	"cmp"
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// resumePlan holds the differences between a paused pool's records and its provider.
type resumePlan struct {
	project   *cloudproject.Project
	gone      []Member      // deleted at the provider
	readopted []fleet.Order // new orders for existing servers
	proposed  []string      // re-adopted servers that the request does not name
	leftOut   []string      // former members that stay outside the pool
}

// pausedError refuses work on a paused pool.
func pausedError(g fleet.WorkerGroup) error {
	return fleet.Errorf(fleet.Refused, "node pool %s is %s", g.Name, g.Hold.Reason).WithHint("%s", g.Hold.Hint)
}

func (p *Plan) resumes() bool { return p.old.Hold.Paused && !p.group.Hold.Paused }

func (p *Plan) readopts(m Member) bool {
	return slices.ContainsFunc(p.resume.readopted, func(o fleet.Order) bool { return o.ID == m.ID })
}

// planPaused changes only the settings of a pool that stays paused.
func (ps *Pools) planPaused(ctx context.Context, p *Plan, account fleet.Account) error {
	if len(p.request.Add)+len(p.request.Remove) > 0 || p.request.Roll {
		return pausedError(p.group)
	}
	if err := p.planSettings(); err != nil {
		return err
	}
	p.group.Hold.Hint = p.group.ResumeHint(p.cluster.Name)
	return ps.planPrice(ctx, p, account)
}

// planResume corrects the plan's members by the provider's state, so that it shows what the pool really orders.
func (ps *Pools) planResume(ctx context.Context, p *Plan) (err error) {
	if p.resume.project, err = cloudproject.Open(ctx, ps.Store, ps.Drivers, p.group.AccountID); err != nil {
		return err
	}
	if err := p.dropDeletedMembers(ctx); err != nil {
		return err
	}
	former, err := ps.FindFormerMembers(ctx, p.resume.project.Driver, p.cluster, p.old)
	if err != nil {
		return err
	}
	nodes, err := ps.Store.Servers(ctx, store.ServerFilter{ClusterID: p.cluster.ID, States: fleet.NodeStates, WithoutFacts: true})
	if err != nil {
		return err
	}

	var unrecorded []provider.Server
	for _, listed := range former {
		i := slices.IndexFunc(nodes, func(s fleet.Server) bool {
			return s.AccountID == p.group.AccountID && s.ProviderID == listed.ProviderID
		})
		if i < 0 {
			unrecorded, p.resume.leftOut = append(unrecorded, listed), append(p.resume.leftOut, listed.Name)
		} else {
			p.readopt(listed, nodes[i])
		}
	}
	if p.toOrder() == 0 {
		return nil
	}
	if p.old.Hold.Imported && len(nodes) == 0 {
		return fleet.Errorf(fleet.Refused, "node pool %s stays paused: cluster %s has no known nodes yet", p.group.Name, p.cluster.Name).
			WithHint("adopt the running ones first: %s. For a new cluster, install a control plane", fleet.Command("cluster adopt", p.cluster.Name))
	}
	return ps.checkNoneRuns(ctx, p, unrecorded)
}

func (p *Plan) dropDeletedMembers(ctx context.Context) error {
	var existing []Member
	for _, member := range p.staying {
		var err error
		if id := cmp.Or(member.Order.ProviderID, member.Server.ProviderID); id != "" {
			_, err = p.resume.project.Driver.Server(ctx, id)
		}
		switch {
		case err == nil:
			existing = append(existing, member)
		case fleet.KindOf(err) == fleet.NotFound:
			p.resume.gone = append(p.resume.gone, member)
		default:
			return err
		}
	}
	p.staying = existing
	return nil
}

// FindFormerMembers lists the servers that some manager ordered under the pool's name, newest first. It skips those for
// which the records have another purpose.
func (ps *Pools) FindFormerMembers(ctx context.Context, driver provider.Driver, c fleet.Cluster, g fleet.WorkerGroup) (former []provider.Server, err error) {
	ctx = rights.Unscoped(ctx)
	listing, err := driver.List(ctx)
	if err != nil {
		return nil, err
	}
	servers, serversErr := ps.Store.Servers(ctx, store.ServerFilter{AccountID: g.AccountID, WithoutFacts: true})
	orders, ordersErr := ps.Store.Orders(ctx, store.OrderFilter{Open: true})
	if err := cmp.Or(serversErr, ordersErr); err != nil {
		return nil, err
	}
	records := lists.KeyBy(servers, func(s fleet.Server) string { return s.ProviderID })
	ordersByID := lists.KeyBy(orders, func(o fleet.Order) string { return o.ID })

	for _, listed := range listing.Servers {
		isNamedLikeMember := fleet.NumberedPrefix(listed.Name) == c.Name+"-"+g.Name
		if !isNamedLikeMember || listed.Order == "" || slices.Contains(g.Hold.NonMembers, listed.Name) {
			continue
		}
		s := records[listed.ProviderID]
		pool, _, err := ps.Store.GroupOf(ctx, s)
		if err != nil {
			return nil, err
		}
		order, hasOrder := ordersByID[listed.Order]
		wasOrphan := order.SentAt.IsZero() && order.GroupID == "" && order.ProviderID == listed.ProviderID
		isElsewhere := s.Assignment.Assigned() && (s.Assignment.ClusterID != c.ID || s.Assignment.Role != fleet.Worker)
		if (!hasOrder || wasOrphan) && !isElsewhere && pool.ID == "" {
			former = append(former, listed)
		}
	}
	slices.SortFunc(former, func(a, b provider.Server) int { return fleet.CompareNames(b.Name, a.Name) })
	return former, nil
}

// readopt makes a node a member again if the request adds it, or if the pool would otherwise order a server.
func (p *Plan) readopt(listed provider.Server, s fleet.Server) {
	isSame := func(m Member) bool { return m.Server.ID == s.ID }
	if isNamed := slices.ContainsFunc(p.added, isSame); !isNamed && p.toOrder() == 0 {
		p.resume.leftOut = append(p.resume.leftOut, s.Name)
		return
	} else if !isNamed {
		p.resume.proposed = append(p.resume.proposed, s.Ref())
	}

	order := fleet.Order{
		ID: listed.Order, ClusterID: p.cluster.ID, AccountID: s.AccountID, State: fleet.OrderJoined,
		Name: listed.Name, ProviderID: listed.ProviderID, ServerID: s.ID,
		OrderSpec:     fleet.OrderSpec{Role: fleet.Worker, Type: listed.Product, Locations: []string{listed.Location}},
		OrderProgress: fleet.OrderProgress{Location: listed.Location, ServerCreatedAt: listed.CreatedAt},
	}
	member := newMember(p.group, order, s)
	p.resume.readopted = append(p.resume.readopted, order)
	p.added, p.staying = append(slices.DeleteFunc(p.added, isSame), member), append(slices.DeleteFunc(p.staying, isSame), member)
}

// checkNoneRuns refuses to order duplicates of former members that run, but that the records do not have as nodes.
func (ps *Pools) checkNoneRuns(ctx context.Context, p *Plan, unrecorded []provider.Server) error {
	for _, s := range (provider.Listing{Servers: unrecorded}).Records(fleet.HetznerCloud) {
		switch ps.RunsTalos(ctx, s) {
		case fleet.ProbeUnknown:
			return fleet.Errorf(fleet.Refused, "node pool %s stays paused: %s does not answer, and may be a member", p.group.Name, s.Name).
				WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).
				WithHint("check whether a firewall blocks the manager. If nothing needs the server, power it off. Then try again")
		case fleet.ProbeYes:
			return fleet.Errorf(fleet.Refused, "node pool %s stays paused: %s is running, but is not a known node of %s", p.group.Name, s.Name, p.cluster.Name).
				WithHint("run %s and %s, then try again. If it belongs to another cluster, adopt it there or rename it",
					fleet.Command("server sync", ""), fleet.Command("cluster adopt", p.cluster.Name))
		}
	}
	return nil
}

// prepareResume labels the re-adopted servers as ours, and closes the orders of deleted ones. Both can be repeated if
// saving the pool then fails.
func (ps *Pools) prepareResume(ctx context.Context, actor string, p *Plan) error {
	for i := range p.resume.readopted {
		order := &p.resume.readopted[i]
		order.Actor, order.Agreed = actor, p.group.Agreed
		if err := p.resume.project.Driver.SetManager(ctx, order.ProviderID, p.resume.project.Manager); err != nil {
			return err
		}
	}
	for _, member := range p.resume.gone {
		if err := cloudproject.CloseOrder(ctx, ps.Store, actor, member.ID, ps.Now(), member.Name+" no longer exists at Hetzner"); err != nil {
			return err
		}
	}
	return nil
}

// finishResume resolves the alert about unknown servers that have been re-adopted.
func (ps *Pools) finishResume(ctx context.Context, p *Plan) {
	if len(p.resume.readopted) == 0 {
		return
	}
	if _, err := p.resume.project.UnknownServers(ctx, ps.Now()); err != nil {
		ps.Log.Warn("compare servers and orders", "account", p.resume.project.Account.Name, "error", err)
	}
}

func (p *Plan) describePause() (all []string) {
	if p.request.Pause {
		return []string{
			"It pauses. Unsent orders and pending removals are cancelled.",
			"Running installs and removals finish. A running auto-repair stops at its next step.",
		}
	}
	if hold := p.group.Hold; hold.Paused {
		return []string{"It is " + hold.Reason + ", and orders and deletes nothing.", fleet.Capitalize(hold.Hint.Text)}
	}
	if !p.resumes() {
		return nil
	}
	all = []string{"It was " + p.old.Hold.Reason + ", and now resumes."}
	if p.toOrder()+len(p.removed)+len(p.rolled) == 0 {
		all = append(all, "No server is ordered or deleted now.")
	}
	for _, name := range p.resume.leftOut {
		all = append(all, name+" is named like a member, but stays outside the pool and is billed separately.")
	}
	return all
}
