package nodepool

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Member is a server of a node pool, or the order of one.
type Member struct {
	ID, Name string       // of its order, or else of its server
	State    string       // client.MemberReady, …
	Order    fleet.Order  // zero if the manager has not created it
	Server   fleet.Server // zero while it has no record
	// HasLeft is set if somebody has taken its server out of the cluster, or deleted the record.
	HasLeft bool
}

func (m Member) serverType() string { return cmp.Or(m.Server.Product, m.Order.Type) }
func (m Member) location() string   { return cmp.Or(m.Server.Location, m.Order.Location) }

// LoadMembers returns the members of a pool, by name. A server that is deleted stays one while it is in the cluster.
func LoadMembers(ctx context.Context, s *store.Store, g fleet.WorkerGroup) (all []Member, err error) {
	orders, err := s.Orders(ctx, store.OrderFilter{GroupID: g.ID})
	if err != nil {
		return nil, err
	}
	ids := append(lists.Map(orders, func(o fleet.Order) string { return o.ServerID }), g.Added...)
	if len(ids) == 0 {
		return nil, nil
	}
	servers, err := s.Servers(ctx, store.ServerFilter{
		IDs: ids, ClusterID: g.ClusterID, Role: fleet.Worker, IncludeMissing: true, WithoutFacts: true,
	})
	if err != nil {
		return nil, err
	}

	byID := lists.KeyBy(servers, func(s fleet.Server) string { return s.ID })
	for _, o := range orders {
		record, isInCluster := byID[o.ServerID]
		if !o.State.IsOpen() && !isInCluster {
			continue
		}
		m := newMember(g, o, record)
		if o.State == fleet.OrderCreated && !isInCluster {
			if m.HasLeft, err = isUsedElsewhere(ctx, s, o); err != nil {
				return nil, err
			} else if m.HasLeft {
				m.State = client.MemberLeaving
			}
		}
		all = append(all, m)
	}
	for _, id := range g.Added {
		m := newMember(g, fleet.Order{}, byID[id])
		m.ID = id
		all = append(all, m)
	}
	slices.SortFunc(all, func(a, b Member) int { return fleet.CompareNames(a.Name, b.Name) })
	return all, nil
}

// DetachedMember is a former member whose server is still billed.
type DetachedMember struct {
	fleet.DetachedMember
	Name string
}

// successorAllowance returns how many extra servers a pool may run: one if auto-repair replaced a former member.
func successorAllowance(detached []DetachedMember) int {
	if slices.ContainsFunc(detached, func(m DetachedMember) bool { return m.Replaced }) {
		return 1
	}
	return 0
}

// loadDetachedMembers returns the former members that count against a pool's agreed cost.
func loadDetachedMembers(ctx context.Context, s *store.Store, g fleet.WorkerGroup) (all []DetachedMember, err error) {
	for _, d := range g.Detached {
		open, err := s.Orders(rights.Unscoped(ctx), store.OrderFilter{ID: d.OrderID, Open: true})
		if err != nil {
			return nil, err
		}
		if len(open) > 0 {
			all = append(all, DetachedMember{d, open[0].Name})
		}
	}
	return all, nil
}

// isUsedElsewhere reports whether somebody has given a new worker another cluster or role, so that its pool must not delete it.
func isUsedElsewhere(ctx context.Context, st *store.Store, o fleet.Order) (bool, error) {
	s, err := st.Server(ctx, o.ServerID)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return s.Assignment.Assigned() && (s.Assignment.ClusterID != o.ClusterID || s.Assignment.Role != fleet.Worker), err
}

func newMember(g fleet.WorkerGroup, o fleet.Order, s fleet.Server) Member {
	m := Member{ID: cmp.Or(o.ID, s.ID), Name: cmp.Or(s.Name, o.Name), Order: o, Server: s}
	hasJoined := o.ID == "" || o.State == fleet.OrderJoined
	m.HasLeft = hasJoined && s.ID == ""
	switch {
	case m.HasLeft || g.IsRemoving(m.ID) || o.ID != "" && !g.CountsOrder(o):
		m.State = client.MemberLeaving
	case s.State == fleet.Ready && s.MissingAt.IsZero():
		m.State = client.MemberReady
	case hasJoined || s.State == fleet.Unhealthy:
		m.State = client.MemberNotReady
	case o.Problem != "" && o.RetryAt.IsZero() && o.State != fleet.OrderWanted:
		m.State = client.MemberFailed
	case o.State == fleet.OrderCreated:
		m.State = client.MemberJoining
	default:
		m.State = client.MemberOrdered
	}
	return m
}

// List describes the pools of a cluster from the records.
func (ps *Pools) List(ctx context.Context, clusterRef string) ([]client.WorkerGroup, error) {
	c, err := ps.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return nil, err
	}
	groups, err := ps.Store.WorkerGroups(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	records, err := ps.Layers.Renderer.Records(ctx)
	if err != nil {
		return nil, err
	}
	all := make([]client.WorkerGroup, len(groups))
	for i, g := range groups {
		if all[i], err = ps.describePool(ctx, c, g); err != nil {
			return nil, err
		}
		all[i].Config, all[i].Schematic = records.Configs[g.ConfigID].Name, records.Schematics[g.SchematicID].Name
	}
	return all, nil
}

func (ps *Pools) describePool(ctx context.Context, c fleet.Cluster, g fleet.WorkerGroup) (out client.WorkerGroup, err error) {
	out = client.WorkerGroup{
		Cluster: c.Name, Name: g.Name, Type: g.Type, Locations: g.Locations, Count: g.Count, ReplaceAfter: FormatRepairAfter(g.ReplaceAfter),
		Members: []client.GroupMember{}, Paused: g.Hold.Paused, Labels: g.Labels, Taints: g.TaintStrings(),
	}
	if g.Agreed != (fleet.Price{}) {
		out.Agreed = g.Agreed.String()
	}
	if account, err := ps.Store.Account(ctx, g.AccountID); err == nil { // the caller may not see it
		out.Account = account.Name
	}
	members, err := LoadMembers(ctx, ps.Store, g)
	if err != nil {
		return out, err
	}

	count, hold := map[string]int{}, g.Hold
	for _, member := range members {
		if member.HasLeft {
			continue
		}
		if member.IsRefused() && hold.Reason == "" {
			hold = refusalHold(c, g, member.Order)
		} else if !member.IsRefused() {
			count[member.State]++
		}
		if member.State == client.MemberNotReady && member.Server.AwaitsCNI() {
			out.AwaitingCNI++
		}
		if g.Roll.Includes(member.ID) {
			out.Replacing = append(out.Replacing, member.Name)
		}
		out.Members = append(out.Members, client.GroupMember{
			Name: member.Name, ServerID: member.Server.ID, State: member.State, Foreign: member.Order.ID == "",
			Type: member.serverType(), Location: member.location(),
		})
	}
	out.Ready = count[client.MemberReady]
	out.Summary = fmt.Sprintf("%d of %d", out.Ready, g.Count)
	for _, state := range []string{client.MemberOrdered, client.MemberJoining, client.MemberFailed, client.MemberNotReady, client.MemberLeaving} {
		if count[state] > 0 {
			out.Summary += fmt.Sprintf(", %d %s", count[state], state)
		}
	}
	if total := g.Roll.Replaced + len(g.Roll.Members); len(out.Replacing) > 0 {
		out.Summary += fmt.Sprintf(", rolling (%d of %d replaced)", total-len(out.Replacing), total)
	}
	if g.Deleting {
		out.Summary += ", deleting"
	}
	if out.AwaitingCNI > 0 {
		out.Summary += ", " + fleet.NoCNIReason
	}
	if hold.Reason != "" {
		out.Summary += ", " + hold.Reason
	}
	if out.NeedsPerson, out.Hint = hold.NeedsPerson, hold.Hint.Text; !hold.NeedsPerson {
		out.NextTry = hold.RetryAt
	}
	changing := count[client.MemberOrdered] + count[client.MemberJoining] + count[client.MemberLeaving] + len(out.Replacing)
	out.Busy = (hold.Reason == "" || hold.Transient) && (changing > 0 || len(out.Members) < g.Count || g.Deleting)
	out.Operation, err = ps.findOperation(ctx, c, members)
	return out, err
}

// IsRefused reports whether the member is an order for which the provider has made no server.
func (m Member) IsRefused() bool {
	return m.Order.State == fleet.OrderWanted && m.Order.Problem != ""
}

func refusalHold(c fleet.Cluster, g fleet.WorkerGroup, o fleet.Order) fleet.GroupHold {
	hold := fleet.GroupHold{Reason: o.Problem, RetryAt: o.RetryAt, NeedsPerson: o.RetryAt.IsZero()}
	for _, short := range []provider.NotCreatedReason{provider.LimitReached, provider.SoldOut} {
		if n := len(o.Refusals); n > 0 && o.Refusals[n-1].Reason == string(short) {
			hold.Reason = string(short)
		}
	}
	hold.Hint = fleet.Advicef("to try again now: %s\nFor another type or location: %s\nTo stop ordering, lower --count",
		g.Command("scale", c.Name, "--count", fmt.Sprint(g.Count)),
		g.Command("update", c.Name, "--type", "TYPE", "--location", "LOCATION"))
	if hold.Reason == string(provider.LimitReached) {
		hold.Hint = fleet.Advicef("%s. To raise the limit: %s", hold.Hint, cloud.LimitsURL)
	}
	return hold
}

// findOperation returns the ID of an active operation that orders, replaces or removes a member, or "".
func (ps *Pools) findOperation(ctx context.Context, c fleet.Cluster, members []Member) (string, error) {
	active, err := ps.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Active: true, TopLevel: true})
	for _, op := range active {
		if slices.ContainsFunc(members, func(member Member) bool { return member.isTargetOf(op) }) {
			return op.ID, nil
		}
	}
	return "", err
}

func (m Member) isTargetOf(op fleet.Operation) bool {
	switch m.State {
	case client.MemberOrdered, client.MemberJoining:
		return op.Kind == verb.Order.Kind
	case client.MemberNotReady:
		return op.Kind == verb.ReplaceWorker.Kind
	}
	return m.State == client.MemberLeaving && op.ServerID != "" && op.ServerID == m.Server.ID
}
