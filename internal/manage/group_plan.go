package manage

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	maxGroupSize        = 100
	defaultReplaceAfter = 30 * time.Minute
	minReplaceAfter     = 10 * time.Minute // a reboot may take nearly as long
	never               = "never"
)

// groupPlan is a checked change of a group of workers.
type groupPlan struct {
	cluster        fleet.Cluster
	old, group     fleet.WorkerGroup // old is zero for a new group
	request        client.WorkerGroupChange
	staying        []GroupMember // the members that count afterwards
	added, removed []GroupMember
	refused        []GroupMember       // orders without a server, which new ones with the new settings replace
	monthly        fleet.Price         // of the whole group; zero if no price needs a yes
	volumes        map[string][]string // by node
	volumesErr     error
	purchase       *Purchase // its next server, if the change orders one or chooses another type or location
	detached       []DetachedMember
	resume         resumePlan // zero unless the change resumes a paused pool
}

// planGroup validates a change of a group. If the request names too few members to remove, it chooses the rest.
// For a new group, old has only a name, and account is required. A paused pool stays paused unless resume is set.
func (m *Manager) planGroup(ctx context.Context, c fleet.Cluster, old fleet.WorkerGroup, account fleet.Account, r client.WorkerGroupChange, resume bool) (*groupPlan, error) {
	p := &groupPlan{cluster: c, old: old, group: old, request: r}
	if old.ID == "" {
		p.old = fleet.WorkerGroup{}
		p.group.ID, p.group.ClusterID, p.group.AccountID, p.group.ReplaceAfter = fleet.NewID(), c.ID, account.ID, defaultReplaceAfter
	} else {
		members, err := LoadGroupMembers(ctx, m.Store, old)
		if err != nil {
			return nil, err
		}
		if p.detached, err = LoadDetachedMembers(ctx, m.Store, old); err != nil {
			return nil, err
		}
		for _, member := range members {
			if member.isRefused() {
				p.refused = append(p.refused, member)
			} else if member.State != client.MemberLeaving {
				p.staying = append(p.staying, member)
			}
		}
	}
	if r.End {
		return p, nil
	}
	if r.Pause && !old.Hold.Paused {
		p.group.Hold = fleet.GroupHold{Reason: "paused", Paused: true, ByUser: true, Hint: old.ResumeHint(c.Name)}
		return p, nil
	}

	if old.Hold.Paused && !resume {
		return p, m.planPaused(ctx, p, account)
	}

	p.group.Hold = fleet.GroupHold{}
	if err := m.planAdditions(ctx, p); err != nil {
		return nil, err
	}
	if err := p.planSettings(); err != nil {
		return nil, err
	}
	if old.Hold.Paused {
		if err := m.planResume(ctx, p); err != nil {
			return nil, err
		}
	}
	if err := m.planRemovals(ctx, p); err != nil {
		return nil, err
	}
	return p, m.planPrice(ctx, p, account)
}

func (p *groupPlan) title() string { return "node pool " + p.group.Name + " of " + p.cluster.Name }

// checkSoleAction checks that a request to end, delete or pause a pool names an existing one, and changes nothing else.
func checkSoleAction(c fleet.Cluster, g fleet.WorkerGroup, r client.WorkerGroupChange) error {
	changesSize := r.Count != nil || len(r.Remove) > 0
	if r.Delete { // its preview fills in both
		changesSize = r.Count != nil && *r.Count != 0
	}
	changesSettings := len(r.Add)+len(r.Locations) > 0 || r.Type+r.ReplaceAfter != ""
	switch actions := len(lists.Filter([]bool{r.End, r.Delete, r.Pause}, func(set bool) bool { return set })); {
	case actions == 0:
	case g.ID == "":
		return fleet.Errorf(fleet.NotFound, "cluster %s has no node pool %q", c.Name, g.Name)
	case actions > 1 || changesSize || changesSettings:
		return fleet.Errorf(fleet.Invalid, "deleting or pausing a node pool cannot be combined with other changes").
			WithHint("make one change at a time")
	}
	return nil
}

// deletes reports whether the pool is deleted once it is empty. Scaling it up cancels an earlier deletion.
func (p *groupPlan) deletes() bool {
	return p.request.Delete || p.old.Deleting && p.group.Count == 0
}

func (p *groupPlan) planSettings() (err error) {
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
		if g.ReplaceAfter, err = parseReplaceAfter(r.ReplaceAfter); err != nil {
			return atField("replaceAfter", err)
		}
	}

	switch {
	case g.Type == "" || len(g.Locations) == 0 || p.old.ID == "" && r.Count == nil && len(p.added) == 0:
		return fleet.Errorf(fleet.Invalid, "cluster %s has no node pool %q, and a new one requires a type, locations and a count", p.cluster.Name, g.Name)
	case g.Count < 0 || g.Count > maxGroupSize:
		return atField("count", fleet.Errorf(fleet.Invalid, "a node pool must have 0 to %d workers, not %d", maxGroupSize, g.Count))
	}
	if err := fleet.CheckName("node pool", g.Name); err != nil {
		return err
	}
	return fleet.CheckName("server", p.cluster.Name+"-"+g.Name+"-1000")
}

func parseReplaceAfter(text string) (time.Duration, error) {
	if text == never {
		return 0, nil
	}
	d, err := fleet.ParseDuration(text)
	if err == nil && d < minReplaceAfter {
		err = fleet.Errorf(fleet.Invalid, "a node that is unreachable for %s may just be rebooting", text).WithHint("set auto-repair to %s or more, or never", fleet.DurationText(minReplaceAfter))
	}
	return d, err
}

func replaceAfterText(d time.Duration) string { return cmp.Or(fleet.DurationText(d), never) }

func (m *Manager) planAdditions(ctx context.Context, p *groupPlan) error {
	for _, ref := range p.request.Add {
		s, err := m.Store.ServerIn(ctx, p.cluster.ID, ref)
		if err != nil {
			return err
		}
		if s.Provider != fleet.HetznerCloud || s.AccountID != p.group.AccountID || s.Assignment.Role != fleet.Worker || !s.IsNode() {
			return fleet.Errorf(fleet.Refused, "%s cannot join %s: it accepts only running workers in its own Cloud project", s.Name, p.title())
		}
		other, order, err := GroupOf(ctx, m.Store, s)
		if err != nil {
			return err
		}
		if other.ID != "" {
			return fleet.Errorf(fleet.Conflict, "%s is already in node pool %s", s.Name, other.Name)
		}
		if order.ID != "" && order.State != fleet.OrderJoined {
			return fleet.Errorf(fleet.Conflict, "%s is still joining or leaving its cluster", s.Name)
		}
		if member := newGroupMember(p.group, order, s); !slices.ContainsFunc(p.added, func(m GroupMember) bool { return m.ID == member.ID }) {
			p.added, p.staying = append(p.added, member), append(p.staying, member)
		}
		p.detached = slices.DeleteFunc(p.detached, func(d DetachedMember) bool { return d.OrderID == order.ID })
	}
	return nil
}

// GroupOf returns the group of a server and its open order. Each is zero if there is none.
func GroupOf(ctx context.Context, st *store.Store, s fleet.Server) (g fleet.WorkerGroup, o fleet.Order, err error) {
	if s.Provider != fleet.HetznerCloud || !s.Assignment.Assigned() {
		return g, o, nil
	}
	orders, err := st.Orders(ctx, store.OrderFilter{AccountID: s.AccountID, ProviderID: s.ProviderID, Open: true})
	if err != nil {
		return g, o, err
	}
	if len(orders) > 0 {
		o = orders[0]
	}
	groups, err := st.WorkerGroups(ctx, s.Assignment.ClusterID)
	for _, candidate := range groups {
		if candidate.ID == o.GroupID || slices.Contains(candidate.Added, s.ID) {
			g = candidate
		}
	}
	return g, o, err
}

func (m *Manager) planRemovals(ctx context.Context, p *groupPlan) error {
	for _, ref := range p.request.Remove {
		i := slices.IndexFunc(p.staying, func(m GroupMember) bool { return m.Server.ID == "" && m.Name == ref })
		if i < 0 {
			s, err := m.Store.ServerIn(ctx, p.cluster.ID, ref)
			if err != nil {
				return err
			}
			i = slices.IndexFunc(p.staying, func(m GroupMember) bool { return m.Server.ID == s.ID })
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
	if surplus+len(p.removed) > 0 {
		p.volumes, p.volumesErr = m.LocalVolumes(ctx, p.cluster.ID)
	}
	for _, member := range chooseRemovals(p.staying, surplus, p.group.Type, p.volumes) {
		p.remove(member)
	}
	return nil
}

func (p *groupPlan) remove(member GroupMember) {
	p.removed = append(p.removed, member)
	p.staying = slices.DeleteFunc(p.staying, func(m GroupMember) bool { return m.ID == member.ID })
}

// toOrder returns the number of servers that the group lacks afterwards.
func (p *groupPlan) toOrder() int {
	if p.group.Hold.Paused {
		return 0
	}
	return max(0, p.group.Count-len(p.staying))
}

// planPrice reads today's price, unless the group only shrinks or keeps what it has. That works while the provider does not answer.
func (m *Manager) planPrice(ctx context.Context, p *groupPlan, account fleet.Account) error {
	g := &p.group
	isOtherOffer := g.Type != p.old.Type || !slices.Equal(g.Locations, p.old.Locations)
	wasStale := p.resumes() && !p.old.Hold.ByUser
	grows := g.Count > p.old.Count || p.toOrder() > 0 || wasStale && g.Count > 0
	isRepeated := p.request.Count != nil && g.Count == p.old.Count && g.Count > 0
	if !isOtherOffer && !grows && !isRepeated {
		return nil
	}

	driver, err := m.Drivers.Driver(ctx, g.AccountID)
	if fleet.KindOf(err) == fleet.NotFound && account.ID != "" { // files may define the account, too
		driver, err = m.Drivers.New(account)
	}
	if err != nil {
		return err
	}
	each, err := GroupPrice(ctx, driver, g.GroupSpec)
	if err != nil {
		return err
	}
	if err := checkGroupFitsNetwork(ctx, driver, p.cluster, *g); err != nil {
		return err
	}
	needsConsent := isOtherOffer || grows || each.Exceeds(g.Agreed) || len(p.detached) > 0
	if g.Count > 0 && needsConsent && !g.Hold.Paused {
		g.Agreed, p.monthly = each, each.Times(g.Count)
	}
	if changesFutureServers := isOtherOffer && g.Count > 0 && !g.Hold.Paused; p.toOrder() > 0 || changesFutureServers {
		purchase, err := m.PoolPurchase(ctx, driver, p.cluster, *g)
		p.purchase = &purchase
		return err
	}
	return nil
}

// GroupPrice returns what a new server of a group costs a month at today's prices, in the dearest of its locations.
func GroupPrice(ctx context.Context, driver provider.Driver, g fleet.GroupSpec) (most fleet.Price, err error) {
	cloud, ok := driver.(provider.CloudDriver)
	if !ok {
		return most, fleet.Errorf(fleet.Invalid, "a node pool requires a Hetzner Cloud project")
	}
	catalog, err := cloud.Catalog(ctx)
	if err != nil {
		return most, err
	}
	if _, err := catalog.FindType(g.Type); err != nil {
		return most, atField("type", err)
	}
	offers, err := catalog.FindOffers(g.Type, g.Locations)
	if err != nil {
		return most, atField("locations", err)
	}
	for _, offer := range offers {
		if offer.Monthly.Exceeds(most) {
			most = offer.Monthly
		}
	}
	return most, nil
}

// describe returns the plan for people, with the request that says yes to it.
func (p *groupPlan) describe() client.WorkerGroupPlan {
	out := client.WorkerGroupPlan{Cluster: p.cluster.Name, Name: p.group.Name, Change: p.request}
	if p.request.End {
		out.Does = []string{fmt.Sprintf("The %s is deleted. Its servers remain as standalone workers and are still billed.", p.title())}
		if len(p.old.Removals) > 0 {
			out.Does = append(out.Does, "Pending removals are cancelled, unless they have started.")
		} else if len(p.staying) == 0 {
			out.Does = []string{fmt.Sprintf("The %s is deleted. It has no servers.", p.title())}
		}
		return out
	}

	out.Order, out.Change.GroupConsent = p.toOrder(), p.consent()
	if p.group.Count != p.old.Count && len(p.staying) <= p.group.Count {
		out.Change.Count = new(p.group.Count)
	}
	out.Change.Add = slices.Concat(p.request.Add, p.resume.proposed)
	out.Does = slices.Concat(p.describeSettings(), p.describePause(), p.describeMembers(), p.describeCost())
	return out
}

func (p *groupPlan) consent() (c client.GroupConsent) {
	if p.monthly != (fleet.Price{}) {
		c.Monthly = p.monthly.Rounded().Net
	}
	for _, m := range p.removed {
		c.Remove = append(c.Remove, m.ref())
	}
	return c
}

func (m GroupMember) ref() string {
	if m.Server.ID == "" {
		return m.Name
	}
	return m.Server.Ref()
}

func (p *groupPlan) describeSettings() []string {
	if p.deletes() {
		return []string{fmt.Sprintf("The %s is deleted once it has no servers.", p.title())}
	}
	g, old := p.group, p.old
	all := []string{fmt.Sprintf("The %s is set to %s.", p.title(), describeGroupSpec(g.GroupSpec))}
	if old.ID != "" && len(p.staying) > 0 && (g.Type != old.Type || !slices.Equal(g.Locations, old.Locations)) {
		all = append(all, "Type and locations apply to new servers only: existing servers are unchanged.")
	}
	switch {
	case old.ID != "" && g.ReplaceAfter == old.ReplaceAfter && !p.resumes():
	case g.ReplaceAfter == 0:
		all = append(all, "Auto-repair is disabled.")
	default:
		all = append(all, "Auto-repair: a node that is down for "+fleet.FormatDuration(g.ReplaceAfter)+" is replaced, and its server deleted.")
	}
	return all
}

func describeGroupSpec(g fleet.GroupSpec) string {
	return fmt.Sprintf("%d × %s in %s", g.Count, g.Type, strings.Join(g.Locations, ", "))
}

func (p *groupPlan) describeMembers() (all []string) {
	for _, m := range p.added {
		switch {
		case p.readopts(m):
			all = append(all, m.Name+" is re-adopted: this manager now owns it, and may delete it to scale down or repair the pool.")
		case m.Order.ID == "":
			all = append(all, m.Name+" joins the pool. The manager did not create it and never deletes it.")
		default:
			all = append(all, m.Name+" joins the pool.")
		}
	}
	for _, m := range p.removed {
		switch {
		case m.Order.ID == "":
			all = append(all, m.Name+" is wiped and detached from the cluster. The manager did not create it, so it remains at Hetzner and is still billed.")
		case m.Order.State == fleet.OrderWanted:
			all = append(all, "The order for "+m.Name+" is cancelled.")
		default:
			all = append(all, fmt.Sprintf("%s (%s) will be deleted, with all data on its disk.", m.Name, m.State))
		}
		if volumes := p.volumes[m.Server.Hostname()]; len(volumes) > 0 {
			all = append(all, "These local volumes are lost with "+m.Name+": "+fleet.JoinTruncated(volumes, 5)+".")
		}
	}
	for _, m := range p.refused {
		all = append(all, "The unfilled order for "+m.Name+" ("+m.Order.Type+") is cancelled.")
	}
	if p.volumesErr != nil {
		all = append(all, "Could not check Kubernetes for local volumes on these disks.")
	}
	return all
}

func (p *groupPlan) describeCost() (all []string) {
	if n := p.toOrder(); n > 0 {
		all = append(all, fmt.Sprintf("It orders %d now, adding up to %s per month.", n, p.group.Agreed.Times(n)))
	}
	if p.monthly != (fleet.Price{}) {
		all = append(all, fmt.Sprintf("At current prices, the whole pool costs up to %s per month.", p.monthly))
		all = append(all, fmt.Sprintf("During auto-repair, it runs one extra server, for up to %s per month.", p.group.Agreed))
		for _, d := range p.detached {
			all = append(all, d.Name+" has left the pool, and is billed separately until you delete it.")
		}
	}
	return all
}
