package gitops

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

// fleetState holds every record that files describe. Its maps are by ID.
type fleetState struct {
	*store.Records
	accounts  map[string]fleet.Account
	servers   map[string]fleet.Server
	notifiers map[string]fleet.Notifier
	groups    map[string]fleet.WorkerGroup
	rules     []fleet.Rule // in their order

	policies  map[string]fleet.Policy // this and the next four are by the cluster's ID
	gates     map[string][]fleet.Gate
	backups   map[string]fleet.BackupPlan
	firewalls map[string]fleet.FirewallSettings
	approvals map[string]bool

	// These are by the cluster's ID, too. specs lacks the resources that a user has unlinked.
	specs, storedSpecs map[string]fleet.ClusterSpec

	ordered      map[string]fleet.Order // by server ID, also if the server was deleted
	orderedNames map[string]bool

	addons map[string]map[string]fleet.Addon // by the cluster's ID, then by name; including removed and detached ones

	orderedByGroup map[string]string // IDs of pools, by server ID

	parts map[string]map[string]fleet.FilePart // by the record's ID, then by path
}

// loadState reads the records. All that machine configs depend on are at the state's Version or a later one.
func (f *Files) loadState(ctx context.Context) (st *fleetState, err error) {
	st = &fleetState{parts: map[string]map[string]fleet.FilePart{}}
	if st.Records, err = f.m.Store.Records(ctx, nil); err != nil {
		return nil, err
	}
	if st.rules, err = f.m.Store.Rules(ctx, ""); err != nil {
		return nil, err
	}

	accounts, err := f.m.Store.Accounts(ctx)
	if err != nil {
		return nil, err
	}
	servers, err := f.m.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	notifiers, err := f.m.Store.Notifiers(ctx)
	if err != nil {
		return nil, err
	}
	st.accounts = lists.KeyBy(accounts, func(a fleet.Account) string { return a.ID })
	st.servers = lists.KeyBy(servers, func(s fleet.Server) string { return s.ID })
	st.notifiers = lists.KeyBy(notifiers, func(n fleet.Notifier) string { return n.ID })

	parts, err := f.m.Store.FileParts(ctx, "")
	if err != nil {
		return nil, err
	}
	for _, p := range parts {
		if st.parts[p.OwnerID] == nil {
			st.parts[p.OwnerID] = map[string]fleet.FilePart{}
		}
		st.parts[p.OwnerID][p.Part] = p
	}
	if err := f.loadGroups(ctx, st); err != nil {
		return nil, err
	}
	return st, f.loadClusterSettings(ctx, st)
}

func (f *Files) loadClusterSettings(ctx context.Context, st *fleetState) (err error) {
	st.policies, st.gates, st.backups = map[string]fleet.Policy{}, map[string][]fleet.Gate{}, map[string]fleet.BackupPlan{}
	st.addons, st.approvals = map[string]map[string]fleet.Addon{}, map[string]bool{}
	st.specs, st.storedSpecs = map[string]fleet.ClusterSpec{}, map[string]fleet.ClusterSpec{}
	st.ordered, st.orderedNames = map[string]fleet.Order{}, map[string]bool{}
	for id := range st.Clusters {
		if err := f.loadSpec(ctx, st, id); err != nil {
			return err
		}
		addons, err := f.m.Store.AllAddons(ctx, id)
		if err != nil {
			return err
		}
		st.addons[id] = lists.KeyBy(addons, func(a fleet.Addon) string { return a.Name })
		if st.policies[id], err = f.m.Store.Policy(ctx, id); err != nil {
			return err
		}
		if st.approvals[id], err = f.m.Store.RequiresApproval(ctx, id); err != nil {
			return err
		}
		if st.gates[id], err = f.m.Store.Gates(ctx, id); err != nil {
			return err
		}
		if st.backups[id], err = f.m.Store.BackupPlan(ctx, id); err != nil {
			return err
		}
	}

	firewalls, err := f.m.Store.Firewalls(ctx)
	st.firewalls = map[string]fleet.FirewallSettings{}
	for _, f := range firewalls {
		st.firewalls[f.ClusterID] = f.Settings
	}
	return err
}

func (f *Files) loadSpec(ctx context.Context, st *fleetState, clusterID string) error {
	spec, err := f.m.Store.ClusterSpec(ctx, clusterID)
	if err != nil {
		return err
	}
	if spec.Exists() {
		st.specs[clusterID], st.storedSpecs[clusterID] = spec.Of(st.Clusters[clusterID]), spec
	}
	orders, err := f.m.Store.Orders(ctx, store.OrderFilter{ClusterID: clusterID})
	for _, o := range orders {
		st.ordered[o.ServerID], st.orderedNames[o.Name] = o, true
	}
	return err
}

// findIn returns the record of a map that matches.
func findIn[T any](all map[string]T, match func(T) bool) (none T, found bool) {
	for _, v := range all {
		if match(v) {
			return v, true
		}
	}
	return none, false
}

// clone returns a copy whose records may be replaced.
func (st *fleetState) clone() *fleetState {
	return &fleetState{
		Records: st.Clone(), accounts: maps.Clone(st.accounts), servers: maps.Clone(st.servers), notifiers: maps.Clone(st.notifiers),
		rules: slices.Clone(st.rules), policies: maps.Clone(st.policies), gates: maps.Clone(st.gates), backups: maps.Clone(st.backups),
		firewalls: maps.Clone(st.firewalls), approvals: maps.Clone(st.approvals), groups: maps.Clone(st.groups),
		orderedByGroup: st.orderedByGroup, parts: maps.Clone(st.parts),
		addons: maps.Clone(st.addons), specs: maps.Clone(st.specs), ordered: st.ordered, orderedNames: st.orderedNames,
	}
}

// nameIndex holds the names that files may use for servers or vSwitches, whose own names need not be unique.
type nameIndex struct {
	names map[string][]string // by ID, the plainest first
	ids   map[string][]string // by name
}

func newNameIndex() nameIndex { return nameIndex{map[string][]string{}, map[string][]string{}} }

func (x nameIndex) add(id string, names ...string) {
	for _, name := range names {
		if name != "" && !slices.Contains(x.names[id], name) {
			x.names[id], x.ids[name] = append(x.names[id], name), append(x.ids[name], id)
		}
	}
}

// nameOf returns the plainest name that means only this record.
func (x nameIndex) nameOf(id string) string {
	for _, name := range x.names[id] {
		if len(x.ids[name]) == 1 {
			return name
		}
	}
	return ""
}

// find returns the ID of the one record with this name.
func (x nameIndex) find(kind, name string) (string, error) {
	ids := x.ids[name]
	if len(ids) == 0 {
		return "", unknownNameError(kind, name, slices.Sorted(maps.Keys(x.ids)))
	}
	if len(ids) == 1 {
		return ids[0], nil
	}
	names := lists.Map(ids, x.nameOf)
	slices.Sort(names)
	return "", fleet.Errorf(fleet.Invalid, "%q matches more than one %s", name, kind).WithHint("use one of: %s", fleet.JoinTruncated(names, 5))
}

func unknownNameError(kind, name string, known []string) *fleet.Error {
	err := fleet.Errorf(fleet.Invalid, "no %s %q", kind, name)
	if similar := fleet.SimilarWords(name, known); len(similar) > 0 {
		return err.WithHint("did you mean %s?", similar[0])
	}
	return err
}

// serverNames indexes the servers by name. It skips a missing server unless it is still assigned.
func (st *fleetState) serverNames() nameIndex {
	x := newNameIndex()
	for _, s := range st.servers {
		if s.MissingAt.IsZero() || s.Assignment.Assigned() {
			st.addServerNames(x, s)
		}
	}
	return x
}

func (st *fleetState) addServerNames(x nameIndex, s fleet.Server) {
	account := st.accounts[s.AccountID].Name
	if s.Name != "" {
		x.add(s.ID, s.Name, account+"/"+s.Name)
	}
	x.add(s.ID, account+"/"+s.ProviderID, s.NodeUUID())
}

func (st *fleetState) vSwitchNames() nameIndex {
	used := map[string]bool{}
	for _, c := range st.Clusters {
		used[c.VSwitchID] = true
	}
	x := newNameIndex()
	for id, v := range st.VSwitches {
		if account := st.accounts[v.AccountID].Name; v.MissingAt.IsZero() || used[id] {
			x.add(id, v.Name, account+"/"+v.Name, account+"/"+v.ProviderID, strconv.Itoa(v.VLAN))
		}
	}
	return x
}

// values returns the records of a map, in any order. The result is never nil.
func values[T any](records map[string]T) []T { return slices.AppendSeq([]T{}, maps.Values(records)) }
