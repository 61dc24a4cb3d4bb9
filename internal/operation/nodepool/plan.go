package nodepool

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	minReplaceAfter = 10 * time.Minute // a reboot may take nearly as long
	never           = "never"
)

// Plan is a checked change of a node pool.
type Plan struct {
	cluster        fleet.Cluster
	old, group     fleet.WorkerGroup // old is zero for a new pool
	request        client.WorkerGroupChange
	staying        []Member // the members that count afterwards
	added, removed []Member
	refused        []Member    // orders without a server, which new ones with the new settings replace
	monthly        fleet.Price // of the whole pool; zero if no price needs confirmation
	alreadyLeaving []Member
	purchase       *cloud.Purchase // its next server, if the change orders one or chooses another type or location
	detached       []DetachedMember
	justLeft       []Member    // the detached members that the pool's loop has not noticed yet
	resume         resumePlan  // zero unless the change resumes a paused pool
	rolled         []Member    // staying members whose replacement needs consent
	largerType     string      // of a rolled member, if it has more CPU or memory than its successor
	current        fleet.Price // like monthly, but with each member at its own type
	highestNumber  int         // of its servers' names so far
	needsApproval  bool        // set only for a preview
	workloads

	records *store.Records
	// The rest is zero for files, which stage assignments themselves.
	version    store.Version
	reassigned []patches.ServerChange
	configs    patches.Plan
}

// Plan validates a change of a pool. If the request names too few members to remove, it chooses the rest.
// For a new pool, old has only a name, and account is required. A paused pool stays paused unless resume is set.
func (ps *Pools) Plan(
	ctx context.Context, records *store.Records, c fleet.Cluster, old fleet.WorkerGroup, account fleet.Account,
	r client.WorkerGroupChange, resume bool,
) (p *Plan, err error) {
	p = &Plan{cluster: c, old: old, group: old, request: r, records: records}
	if p.group.NodeSettings, err = changedNodeSettings(records, old.NodeSettings, r); err != nil {
		return nil, err
	}
	if old.ID == "" {
		p.old = fleet.WorkerGroup{}
		p.group.ID, p.group.ClusterID, p.group.AccountID, p.group.ReplaceAfter = fleet.NewID(), c.ID, account.ID, fleet.DefaultRepairAfter
	} else {
		members, err := LoadMembers(ctx, ps.Store, old)
		if err != nil {
			return nil, err
		}
		if p.detached, err = loadDetachedMembers(ctx, ps.Store, old); err != nil {
			return nil, err
		}
		p.sortMembers(members)
	}
	if r.End {
		return p, nil
	}
	if r.CancelRoll {
		p.cancelRoll()
		return p, nil
	}
	if r.Pause && !old.Hold.Paused {
		p.group.Hold = fleet.GroupHold{Reason: "paused", Paused: true, ByUser: true, Hint: old.ResumeHint(c.Name)}
		return p, nil
	}

	if old.Hold.Paused && !resume {
		return p, ps.planPaused(ctx, p, account)
	}

	p.group.Hold = fleet.GroupHold{}
	if err := ps.planAdditions(ctx, p); err != nil {
		return nil, err
	}
	if err := p.planSettings(); err != nil {
		return nil, err
	}
	if old.Hold.Paused {
		if err := ps.planResume(ctx, p); err != nil {
			return nil, err
		}
	}
	if err := ps.planRemovals(ctx, p); err != nil {
		return nil, err
	}
	p.planRoll()
	ps.assessRemovals(ctx, p)
	return p, ps.planPrice(ctx, p, account)
}

func (p *Plan) sortMembers(members []Member) {
	for _, m := range members {
		switch {
		case m.IsRefused():
			p.refused = append(p.refused, m)
		case m.State != client.MemberLeaving:
			p.staying = append(p.staying, m)
		case m.HasLeft && m.Order.ID != "" && !p.old.IsRemoving(m.ID):
			p.justLeft = append(p.justLeft, m)
			p.detached = append(p.detached, DetachedMember{fleet.DetachedMember{OrderID: m.ID}, m.Name})
		case !m.HasLeft:
			p.alreadyLeaving = append(p.alreadyLeaving, m)
		}
	}
}

func (p *Plan) title() string { return "node pool " + p.group.Name + " of " + p.cluster.Name }

// checkSoleAction checks that a request to end, delete or pause a pool names an existing one, and changes nothing else.
func checkSoleAction(c fleet.Cluster, g fleet.WorkerGroup, r client.WorkerGroupChange) error {
	changesSize := r.Count != nil || len(r.Remove) > 0
	if r.Delete { // its preview fills in both
		changesSize = r.Count != nil && *r.Count != 0
	}
	changesSettings := len(r.Add)+len(r.Locations) > 0 || r.Type+r.ReplaceAfter != "" || r.Roll || SetsNodeSettings(r)
	switch actions := len(lists.Filter([]bool{r.End, r.Delete, r.Pause, r.CancelRoll}, func(set bool) bool { return set })); {
	case actions == 0:
	case g.ID == "":
		return fleet.Errorf(fleet.NotFound, "cluster %s has no node pool %q", c.Name, g.Name)
	case actions > 1 || changesSize || changesSettings:
		return fleet.Errorf(fleet.Invalid, "deleting or pausing a node pool, or cancelling a roll, cannot be combined with other changes").
			WithHint("make one change at a time")
	}
	return nil
}

// deletes reports whether the pool is deleted once it is empty. Scaling it up cancels an earlier deletion.
func (p *Plan) deletes() bool {
	return p.request.Delete || p.old.Deleting && p.group.Count == 0
}

func (p *Plan) planSettings() (err error) {
	g, r := &p.group, p.request
	if g.Type = cmp.Or(strings.ToLower(r.Type), g.Type); len(r.Locations) > 0 {
		g.Locations = nil
		for _, location := range r.Locations {
			if location = strings.ToLower(strings.TrimSpace(location)); !slices.Contains(g.Locations, location) {
				g.Locations = append(g.Locations, location)
			}
		}
	}
	if g.Count = max(0, g.Count+len(p.added)-len(r.Remove)); r.Count != nil {
		g.Count = *r.Count
	}
	if r.ReplaceAfter != "" {
		if g.ReplaceAfter, err = ParseRepairAfter(r.ReplaceAfter); err != nil {
			return fleetfile.AtField("replaceAfter", err)
		}
	}

	switch {
	case g.Type == "" || len(g.Locations) == 0 || p.old.ID == "" && r.Count == nil && len(p.added) == 0:
		return fleet.Errorf(fleet.Invalid, "cluster %s has no node pool %q, and a new one requires a type, locations and a count", p.cluster.Name, g.Name)
	case g.Count < 0 || g.Count > fleet.MaxPoolSize:
		return fleetfile.AtField("count", fleet.Errorf(fleet.Invalid, "a node pool must have 0 to %d workers, not %d", fleet.MaxPoolSize, g.Count))
	}
	if err := fleet.CheckName("node pool", g.Name); err != nil {
		return err
	}
	return fleet.CheckName("server", p.cluster.Name+"-"+g.Name+"-1000")
}

func ParseRepairAfter(text string) (time.Duration, error) {
	if text == never {
		return 0, nil
	}
	d, err := fleet.ParseDuration(text)
	if err == nil && d < minReplaceAfter {
		err = fleet.Errorf(fleet.Invalid, "a node that is unreachable for %s may just be rebooting", text).WithHint("set auto-repair to %s or more, or never", fleet.DurationText(minReplaceAfter))
	}
	return d, err
}

func FormatRepairAfter(d time.Duration) string { return cmp.Or(fleet.DurationText(d), never) }

func (ps *Pools) planAdditions(ctx context.Context, p *Plan) error {
	for _, ref := range p.request.Add {
		s, err := ps.Store.ServerIn(ctx, p.cluster.ID, ref)
		if err != nil {
			return err
		}
		if s.Provider != fleet.HetznerCloud || s.AccountID != p.group.AccountID || s.Assignment.Role != fleet.Worker || !s.IsNode() {
			return fleet.Errorf(fleet.Refused, "%s cannot join %s: it accepts only running workers in its own Cloud project", s.Name, p.title())
		}
		other, order, err := ps.Store.GroupOf(ctx, s)
		if err != nil {
			return err
		}
		if other.ID != "" {
			return fleet.Errorf(fleet.Conflict, "%s is already in node pool %s", s.Name, other.Name)
		}
		if order.ID != "" && order.State != fleet.OrderJoined {
			return fleet.Errorf(fleet.Conflict, "%s is still joining or leaving its cluster", s.Name)
		}
		if member := newMember(p.group, order, s); !slices.ContainsFunc(p.added, func(m Member) bool { return m.ID == member.ID }) {
			p.added, p.staying = append(p.added, member), append(p.staying, member)
		}
		p.detached = slices.DeleteFunc(p.detached, func(d DetachedMember) bool { return d.OrderID == order.ID })
	}
	return nil
}

func (ps *Pools) planRemovals(ctx context.Context, p *Plan) error {
	if r := p.request; p.isRolling() && len(r.Remove) > len(r.Add) && r.Count == nil { // it may name the extra server
		return fleet.Errorf(fleet.Invalid, "%s is being rolled, so removing a member requires a count", p.title()).
			WithHint("add --count with the number of workers to keep")
	}
	for _, ref := range p.request.Remove {
		i := slices.IndexFunc(p.staying, func(m Member) bool { return m.Server.ID == "" && m.Name == ref })
		if i < 0 {
			s, err := ps.Store.ServerIn(ctx, p.cluster.ID, ref)
			if err != nil {
				return err
			}
			i = slices.IndexFunc(p.staying, func(m Member) bool { return m.Server.ID == s.ID })
		}
		if i < 0 {
			return fleet.Errorf(fleet.Conflict, "%s is not a member of %s, or is already leaving", ref, p.title())
		}
		p.remove(p.staying[i])
	}

	surplus := 0
	if p.request.Count != nil { // a cancelled removal may have left one too many, which other changes leave alone
		surplus = max(0, len(p.staying)-p.group.Count)
	}
	if p.isRolling() && p.group.Count >= max(1, p.old.Count) { // the roll removes its extra server itself
		surplus = max(0, surplus-1)
	}
	return ps.removeSurplus(ctx, p, surplus)
}

func (p *Plan) remove(member Member) {
	p.removed = append(p.removed, member)
	p.staying = slices.DeleteFunc(p.staying, func(m Member) bool { return m.ID == member.ID })
}

// toOrder returns the number of servers that the pool lacks afterwards.
func (p *Plan) toOrder() int {
	if p.group.Hold.Paused {
		return 0
	}
	missing := p.group.Count - len(p.staying)
	if !p.confirmsSize() {
		missing += successorAllowance(p.detached) - len(p.detached)
	}
	return max(0, missing)
}

// confirmsSize reports whether the request asks for a full pool. Otherwise, former members that are billed still count.
func (p *Plan) confirmsSize() bool {
	return p.request.Count != nil || p.request.Roll || p.resumes() || p.group.Count != p.old.Count
}

func (p *Plan) consent() (c client.GroupConsent) {
	if p.monthly != (fleet.Price{}) {
		c.Monthly = p.monthly.Rounded().Net
	}
	for _, m := range p.removed {
		c.Remove = append(c.Remove, m.Ref())
	}
	_, c.Claims = p.dataAtRisk()
	c.Workloads = p.stoppedWorkloads()
	return c
}

func (m Member) Ref() string {
	if m.Server.ID == "" {
		return m.Name
	}
	return m.Server.Ref()
}

// Pool returns the pool as it is after the change.
func (p *Plan) Pool() fleet.WorkerGroup { return p.group }

// Staying returns the members that count after the change.
func (p *Plan) Staying() []Member { return p.staying }

// Purchase returns the pool's next server, or nil if the change neither orders one nor chooses another type.
func (p *Plan) Purchase() *cloud.Purchase { return p.purchase }

// AcceptLosses lets the removals lose those of the plan's claims and workloads that the consent names.
func (p *Plan) AcceptLosses(given client.GroupConsent) {
	needed := p.consent()
	p.request.Claims = lists.Filter(needed.Claims, func(c string) bool { return slices.Contains(given.Claims, c) })
	p.request.Workloads = lists.Filter(needed.Workloads, func(w string) bool { return slices.Contains(given.Workloads, w) })
}
