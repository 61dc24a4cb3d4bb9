package gitops

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (x *exporter) group(g fleet.WorkerGroup) fleetfile.WorkerGroup {
	_, header := x.register(kindWorkerGroup, x.groupName(g), g.ID)
	doc := fleetfile.WorkerGroup{Header: header, Account: x.accounts[g.AccountID].Name, Type: g.Type, Locations: g.Locations, Count: g.Count}
	doc.Config, doc.Schematic = x.configName(g.ConfigID), x.Schematics[g.SchematicID].Name
	doc.Labels, doc.Taints = g.Labels, g.TaintStrings()
	if x.intentOnly && x.specs[g.ClusterID].Exists() {
		doc.Kind = fleetfile.NodePool
	}
	if g.ReplaceAfter != fleet.DefaultRepairAfter {
		doc.ReplaceAfter = nodepool.FormatRepairAfter(g.ReplaceAfter)
	}
	return doc
}

func (st *fleetState) groupName(g fleet.WorkerGroup) string {
	return st.Clusters[g.ClusterID].Name + "/" + g.Name
}

func (f *Files) loadGroups(ctx context.Context, st *fleetState) error {
	groups, err := f.m.Store.WorkerGroups(ctx, "")
	if err != nil {
		return err
	}
	orders, err := f.m.Store.Orders(ctx, store.OrderFilter{Open: true})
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
		return "", fleetfile.AtField("name", fleet.Errorf(fleet.Invalid, "a node pool name must include its cluster").WithHint("use CLUSTER/%s", doc.Name))
	}
	clusterID, err := a.clusterID("name", cmp.Or(clusterName, "/"))
	if err != nil {
		return "", err
	}
	old, exists := findIn(a.before.groups, func(g fleet.WorkerGroup) bool { return g.ClusterID == clusterID && g.Name == name })
	account, err := a.cloudAccount(doc.Account, cmp.Or(old.AccountID, a.after.specs[clusterID].AccountID))
	if err == nil {
		err = nodepool.CheckSameAccount(old, account)
	}
	if err != nil {
		return "", fleetfile.AtField("account", err)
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
	if exists && sameServers && r.ReplaceAfter == nodepool.FormatRepairAfter(old.ReplaceAfter) && !nodepool.SetsNodeSettings(r) {
		return old.ID, a.claimGroup(doc.Name, old)
	}
	if !exists && doc.Count > 0 && !a.isCreating(clusterID) {
		if old.Hold, err = a.importHold(ctx, a.after.Clusters[clusterID], old, account); err != nil {
			return "", err
		}
	}
	p, err := a.pools.Plan(ctx, a.after.Records, a.after.Clusters[clusterID], old, account, r, false)
	if err != nil {
		return "", err
	}
	if p.RemovesServers() {
		if err := a.m.CheckNoApprovalRequired(ctx, clusterID, p.DescribeRemovals()); err != nil {
			return "", fleetfile.AtField("count", err)
		}
	}
	if err := a.stageMemberAssignments(ctx, p); err != nil {
		return "", err
	}
	a.after.groups[p.Pool().ID] = p.Pool()
	a.addGroupPlan(p)
	return p.Pool().ID, a.claimGroup(doc.Name, p.Pool())
}

// withoutDeletedServers skips the documents of ordered servers that no longer exist. An export has some, and must still
// apply after a repair.
func (a *applier) withoutDeletedServers(servers []fleetfile.Server, pools []fleetfile.WorkerGroup) []fleetfile.Server {
	if len(pools)+len(a.before.orderedNames) == 0 {
		return servers
	}
	known := a.after.serverNames()
	prefixes := lists.KeyBy(pools, func(pool fleetfile.WorkerGroup) string { return strings.Replace(pool.Name, "/", "-", 1) })
	return slices.DeleteFunc(slices.Clone(servers), func(doc fleetfile.Server) bool {
		name := path.Base(doc.Name)
		_, isMember := prefixes[fleet.NumberedPrefix(name)]
		if !isMember && !a.before.orderedNames[name] || doc.Address != "" || known.ids[doc.Name] != nil {
			return false
		}
		a.current = doc.Origin()
		a.warn("name", fleet.Errorf(fleet.Invalid, "server %s no longer exists, so this document is ignored", doc.Name).
			WithHint("if the server was replaced, remove the document"))
		return true
	})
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
	if former, err := a.pools.FindFormerMembers(ctx, driver, c, g); err != nil || len(former) > 0 {
		return hold, err
	}
	return fleet.GroupHold{}, nil
}

// groupChange returns the change that makes a group match its document. Members named in the request are removed first.
func (a *applier) groupChange(ctx context.Context, old fleet.WorkerGroup, doc fleetfile.WorkerGroup) (client.WorkerGroupChange, error) {
	r := client.WorkerGroupChange{Type: doc.Type, Locations: doc.Locations}
	if doc.Type == "" || len(doc.Locations) == 0 {
		return r, fleet.Errorf(fleet.Invalid, "a node pool requires a type and locations")
	}
	after, err := nodepool.ParseRepairAfter(cmp.Or(doc.ReplaceAfter, fleet.DurationText(fleet.DefaultRepairAfter)))
	if r.ReplaceAfter = nodepool.FormatRepairAfter(after); err != nil || old.ID != "" && doc.Count == old.Count {
		return r, fleetfile.AtField("replaceAfter", err)
	}
	if r.Count = &doc.Count; old.ID == "" || old.Hold.Paused {
		return r, nil
	}

	members, err := nodepool.LoadMembers(ctx, a.m.Store, old)
	members = slices.DeleteFunc(members, func(m nodepool.Member) bool { return m.State == client.MemberLeaving || m.IsRefused() })
	for _, m := range members {
		if slices.Contains(a.request.Remove, m.Ref()) && len(members)-len(r.Remove) > doc.Count {
			r.Remove = append(r.Remove, m.Ref())
		}
	}
	return r, err
}

// pruneGroup ends a group. It deletes no server: a file that was left out by mistake must not take workers away.
func (a *applier) pruneGroup(ctx context.Context, id string) error {
	g := a.before.groups[id]
	end := client.WorkerGroupChange{End: true}
	p, err := a.pools.Plan(ctx, a.after.Records, a.before.Clusters[g.ClusterID], g, fleet.Account{}, end, false)
	if err == nil {
		delete(a.after.groups, id)
		a.addGroupPlan(p)
	}
	return err
}

func (a *applier) addGroupPlan(p *nodepool.Plan) {
	a.poolPlans = append(a.poolPlans, p)
	described := p.Describe()
	needed := described.Change.GroupConsent
	a.plan.Groups = append(a.plan.Groups, described)
	a.plan.Consent.Remove = append(a.plan.Consent.Remove, needed.Remove...)
	a.addResourcePlan(*described.Plan)
	p.AcceptLosses(a.request.GroupConsent)
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return p.Write(ctx, e, a.actor, a.m.Now()) })
}

// checkConsent refuses files that order or delete servers, unless the request says yes to that sum and to those servers.
func (a *applier) checkConsent() error {
	for _, name := range a.plan.Consent.Remove {
		if !slices.Contains(a.request.Remove, name) {
			return fleet.Errorf(fleet.Refused, "the files would remove %s from its cluster, but the request does not confirm this", name).
				WithHint("send the plan's consent with the files")
		}
	}
	return nodepool.CheckAgreedSum("the changed node pools and control planes", a.monthly, a.request.Monthly)
}

// checkPurchases checks the next server of each cluster and node pool against the staged records.
func (a *applier) checkPurchases(ctx context.Context) {
	check := func(p *cloud.Purchase, at fleetfile.Position) {
		if p == nil {
			return
		}
		staged := *p
		staged.Cluster, staged.Records, staged.Servers = a.after.Clusters[p.Cluster.ID], a.after.Records, values(a.after.servers)
		staged.WithControlPlane = a.isCreating(p.Cluster.ID)
		if err := a.orders.CheckPurchase(ctx, staged); err != nil {
			a.refuse(at, err)
		}
	}
	for _, c := range a.creations {
		check(&c.quote.Purchases[0], a.sources[c.clusterID].At("cloud.controlPlanes"))
	}
	for _, p := range a.controlPlanePlans {
		check(p.Purchase(), a.sources[p.Spec.ClusterID].At("cloud.controlPlanes"))
	}
	for _, p := range a.poolPlans {
		check(p.Purchase(), a.sources[p.Pool().ID].At(""))
	}
}
