package manage

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (x *exporter) group(g fleet.WorkerGroup) fleetfile.WorkerGroup {
	_, header := x.register(kindWorkerGroup, x.groupName(g), g.ID)
	doc := fleetfile.WorkerGroup{Header: header, Account: x.accounts[g.AccountID].Name, Type: g.Type, Locations: g.Locations, Count: g.Count}
	doc.Config, doc.Schematic = x.configName(g.ConfigID), x.Schematics[g.SchematicID].Name
	doc.Labels, doc.Taints = g.Labels, g.TaintStrings()
	if g.ReplaceAfter != defaultReplaceAfter {
		doc.ReplaceAfter = replaceAfterText(g.ReplaceAfter)
	}
	return doc
}

func (st *fleetState) groupName(g fleet.WorkerGroup) string {
	return st.Clusters[g.ClusterID].Name + "/" + g.Name
}

func (m *Manager) loadGroups(ctx context.Context, st *fleetState) error {
	groups, err := m.Store.WorkerGroups(ctx, "")
	if err != nil {
		return err
	}
	orders, err := m.Store.Orders(ctx, store.OrderFilter{Open: true})
	st.groups, st.orderedByGroup = lists.KeyBy(groups, func(g fleet.WorkerGroup) string { return g.ID }), map[string]string{}
	for _, o := range orders {
		st.orderedByGroup[o.ServerID] = o.GroupID
	}
	return err
}

// stageGroup leaves a group alone that equals its document, so that such a plan asks no provider and needs no yes.
func (a *applier) stageGroup(ctx context.Context, doc fleetfile.WorkerGroup) (id string, err error) {
	clusterName, name, ok := strings.Cut(doc.Name, "/")
	if !ok {
		return "", atField("name", fleet.Errorf(fleet.Invalid, "a node pool name must include its cluster").WithHint("use CLUSTER/%s", doc.Name))
	}
	clusterID, err := a.clusterID("name", cmp.Or(clusterName, "/"))
	if err != nil {
		return "", err
	}
	accountID, err := findID("account", doc.Account, a.after.accounts, func(a fleet.Account) string { return a.Name })
	if err != nil {
		return "", atField("account", err)
	}
	old, exists := findIn(a.before.groups, func(g fleet.WorkerGroup) bool { return g.ClusterID == clusterID && g.Name == name })
	if err := checkSameAccount(old, a.after.accounts[accountID]); err != nil {
		return "", atField("account", err)
	}

	old.Name = name
	r, err := a.groupChange(ctx, old, doc)
	if err != nil {
		return "", err
	}
	if err := a.addNodeSettings(&r, old, doc); err != nil {
		return "", err
	}
	sameServers := r.Count == nil && r.Type == old.Type && slices.Equal(r.Locations, old.Locations)
	if exists && sameServers && r.ReplaceAfter == replaceAfterText(old.ReplaceAfter) && !SetsNodeSettings(r) {
		return old.ID, a.claimGroup(doc.Name, old)
	}
	if !exists && doc.Count > 0 {
		if old.Hold, err = a.importHold(ctx, a.after.Clusters[clusterID], old, a.after.accounts[accountID]); err != nil {
			return "", err
		}
	}
	p, err := a.m.planGroup(ctx, a.after.Records, a.after.Clusters[clusterID], old, a.after.accounts[accountID], r, false)
	if err != nil {
		return "", err
	}
	if p.removesServers() {
		if err := a.m.checkNoApprovalRequired(ctx, clusterID, p.describeRemovals()); err != nil {
			return "", atField("count", err)
		}
	}
	if err := a.stageMemberAssignments(ctx, p); err != nil {
		return "", err
	}
	a.after.groups[p.group.ID] = p.group
	a.addGroupPlan(p)
	return p.group.ID, a.claimGroup(doc.Name, p.group)
}

// withoutReplacedMembers skips the documents of pool members that no longer exist. An export has a document for each
// member with patches, and must still apply after auto-repair.
func (a *applier) withoutReplacedMembers(servers []fleetfile.Server, pools []fleetfile.WorkerGroup) []fleetfile.Server {
	if len(pools) == 0 {
		return servers
	}
	known := a.after.serverNames()
	prefixes := lists.KeyBy(pools, func(pool fleetfile.WorkerGroup) string { return strings.Replace(pool.Name, "/", "-", 1) })
	return slices.DeleteFunc(slices.Clone(servers), func(doc fleetfile.Server) bool {
		pool, isMember := prefixes[memberPrefix(path.Base(doc.Name))]
		if !isMember || doc.Address != "" || known.ids[doc.Name] != nil {
			return false
		}
		a.current = doc.Origin()
		a.warn("name", fleet.Errorf(fleet.Invalid, "node pool %s has no server %s, so this document is ignored", pool.Name, doc.Name).
			WithHint("if the server was replaced, remove the document"))
		return true
	})
}

// memberPrefix returns CLUSTER-POOL for a server named CLUSTER-POOL-N, and "" for a name without a number.
func memberPrefix(name string) string {
	i := strings.LastIndex(name, "-")
	if _, err := strconv.Atoi(name[i+1:]); err != nil || i < 0 {
		return ""
	}
	return name[:i]
}

// importHold pauses a new pool if its cluster may already run with its members, which files do not list.
func (a *applier) importHold(ctx context.Context, c fleet.Cluster, g fleet.WorkerGroup, account fleet.Account) (hold fleet.GroupHold, err error) {
	hold = g.PausedHold(c.Name, "it was applied for an existing cluster")
	hold.Imported = true
	for _, s := range a.after.servers {
		// An export has a document for a pool member only if it has patches or variables.
		if _, hasDocument := a.sources[s.ID]; hasDocument && s.Assignment.ClusterID == c.ID && a.after.Layer(fleet.ScopeServer, s.ID).Empty() {
			hold.NonMembers = append(hold.NonMembers, s.Name)
		}
	}
	slices.Sort(hold.NonMembers)
	if slices.Contains(a.importedClusters, c.Name) {
		return hold, nil
	}

	if _, exists := a.before.Clusters[c.ID]; !exists { // it has new secrets, and so no nodes
		return fleet.GroupHold{}, nil
	}
	driver, err := a.m.Drivers.New(account)
	if err != nil {
		return hold, err
	}
	g.AccountID, g.Hold = account.ID, hold
	if former, err := a.m.findFormerMembers(ctx, driver, c, g); err != nil || len(former) > 0 {
		return hold, err
	}
	return fleet.GroupHold{}, nil
}

// groupChange returns the change that makes a group match its document. Members named in the request are removed first.
func (a *applier) groupChange(ctx context.Context, old fleet.WorkerGroup, doc fleetfile.WorkerGroup) (client.WorkerGroupChange, error) {
	r := client.WorkerGroupChange{Type: doc.Type, Locations: doc.Locations}
	if doc.Type == "" || doc.Account == "" || len(doc.Locations) == 0 {
		return r, fleet.Errorf(fleet.Invalid, "a node pool requires an account, a type and locations")
	}
	after, err := parseReplaceAfter(cmp.Or(doc.ReplaceAfter, fleet.DurationText(defaultReplaceAfter)))
	if r.ReplaceAfter = replaceAfterText(after); err != nil || old.ID != "" && doc.Count == old.Count {
		return r, atField("replaceAfter", err)
	}
	if r.Count = &doc.Count; old.ID == "" || old.Hold.Paused {
		return r, nil
	}

	members, err := LoadGroupMembers(ctx, a.m.Store, old)
	members = slices.DeleteFunc(members, func(m GroupMember) bool { return m.State == client.MemberLeaving || m.isRefused() })
	for _, m := range members {
		if slices.Contains(a.request.Remove, m.ref()) && len(members)-len(r.Remove) > doc.Count {
			r.Remove = append(r.Remove, m.ref())
		}
	}
	return r, err
}

// pruneGroup ends a group. It deletes no server: a file that was left out by mistake must not take workers away.
func (a *applier) pruneGroup(ctx context.Context, id string) error {
	g := a.before.groups[id]
	end := client.WorkerGroupChange{End: true}
	p, err := a.m.planGroup(ctx, a.after.Records, a.before.Clusters[g.ClusterID], g, fleet.Account{}, end, false)
	if err == nil {
		delete(a.after.groups, id)
		a.addGroupPlan(p)
	}
	return err
}

func (a *applier) addGroupPlan(p *groupPlan) {
	a.groupPlans = append(a.groupPlans, p)
	a.plan.Groups = append(a.plan.Groups, p.describe())
	a.plan.Consent.Remove = append(a.plan.Consent.Remove, p.consent().Remove...)
	a.plan.Consent.Claims = append(a.plan.Consent.Claims, p.consent().Claims...)
	a.plan.Consent.Workloads = append(a.plan.Consent.Workloads, p.consent().Workloads...)
	p.request.Claims = lists.Filter(p.consent().Claims, func(claim string) bool { return slices.Contains(a.request.Claims, claim) })
	p.request.Workloads = lists.Filter(p.consent().Workloads, func(w string) bool { return slices.Contains(a.request.Workloads, w) })
	if p.monthly != (fleet.Price{}) {
		a.monthly = a.monthly.Add(p.monthly.Rounded()) // the sum of the sums that people see
		a.plan.Consent.Monthly = a.monthly.Net
	}
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return p.write(ctx, e, a.actor, a.m.Now()) })
}

// checkConsent refuses files that order or delete servers, unless the request says yes to that sum and to those servers.
func (a *applier) checkConsent() error {
	for _, name := range a.plan.Consent.Remove {
		if !slices.Contains(a.request.Remove, name) {
			return fleet.Errorf(fleet.Refused, "the files would remove %s from its node pool and cluster, but the request does not confirm this", name).
				WithHint("send the plan's consent with the files")
		}
	}
	return checkAgreedSum("the changed node pools", a.monthly, a.request.Monthly)
}
