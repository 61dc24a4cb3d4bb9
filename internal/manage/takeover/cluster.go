package takeover

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/extract"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// FoundNode is a node of an external cluster, as reported by the node itself.
type FoundNode struct {
	Server                fleet.Server // without an ID if no account lists it; it is then added by address
	Hostname, UUID, Talos string
	Config                []byte // both its running and its boot config
	Disk                  string // install disk, in the form of fleet.Assignment; "" if unknown
	Schematic             string // factory ID of its image; "" if the factory did not build it
	SchematicYAML         string // "" if the image does not include it
	Extensions            []string
	Addresses             []netip.Addr // may be incomplete
}

// Request describes an external cluster to take over with all of its nodes.
type Request struct {
	Name      string
	Nodes     []FoundNode // all reachable nodes
	Notes     []string    // warnings for the user, such as unreachable nodes
	DryRun    bool
	Confirmed bool // the user has reviewed the remaining differences and the notes
}

// Result holds the records of an adopted cluster.
type Result struct {
	Cluster fleet.Cluster
	Servers []fleet.Server // one for each node, in order
	Report
}

// errDryRun rolls back the transaction of a dry run.
var errDryRun = fleet.Errorf(fleet.Conflict, "dry run")

// FromNodes records a running cluster and all of its nodes in one transaction. It first checks that the records reproduce
// each node's running config. Remaining differences are listed in Skipped, and make the call fail unless the request is
// confirmed.
func FromNodes(ctx context.Context, m *manage.Manager, actor string, req Request) (Result, error) {
	ad, err := newAdoption(ctx, m, req)
	if err != nil {
		return Result{}, err
	}
	err = m.CheckAndWrite(ctx, func(t *patches.Trial) (*patches.PendingWrite, error) {
		if err := ad.derivePatches(ctx, t); err != nil {
			return nil, err
		}
		if !req.DryRun && !req.Confirmed && len(ad.Skipped) > 0 {
			return nil, fleet.Errorf(fleet.Refused, "cluster %s: nothing was adopted yet, because these differences would remain:\n%s", ad.Cluster.Name, strings.Join(ad.Skipped, "\n")).
				WithHint("no node is changed automatically. After reviewing the differences: %s", fleet.Command("cluster adopt", ad.Cluster.Name, "--talosconfig", fleet.NamePlaceholder, "--yes")).
				WithSuggestedField("yes")
		}
		return &patches.PendingWrite{Action: "adopt cluster " + ad.Cluster.Name, Write: func(e *store.Edit) error {
			if err := ad.write(ctx, e, actor); err != nil || !req.DryRun {
				return err
			}
			return errDryRun
		}}, nil
	})
	if errors.Is(err, errDryRun) {
		err = nil
	}
	return ad.Result, err
}

// adoption holds the records of an external cluster until they are written.
type adoption struct {
	Result
	m          *manage.Manager
	nodes      []FoundNode
	notes      []string // independent of other records
	account    fleet.Account
	newAccount bool
	schematics []fleet.Schematic // to be created
	layers     []fleet.Layer
}

// newAdoption builds all records of a cluster from its nodes, except the patches.
func newAdoption(ctx context.Context, m *manage.Manager, n Request) (*adoption, error) {
	ad := &adoption{m: m, nodes: slices.Clone(n.Nodes), notes: slices.Clone(n.Notes)}
	roles := map[string]fleet.Role{}
	for _, node := range ad.nodes {
		info, err := extract.ReadCluster(node.Config)
		if err != nil {
			return nil, err
		}
		roles[node.UUID+node.Hostname] = info.Role
	}
	roleOf := func(n FoundNode) fleet.Role { return roles[n.UUID+n.Hostname] }
	slices.SortStableFunc(ad.nodes, func(a, b FoundNode) int { // control planes first
		return cmp.Or(cmp.Compare(roleOf(a), roleOf(b)), fleet.CompareNames(a.Hostname, b.Hostname))
	})
	if len(ad.nodes) == 0 || roleOf(ad.nodes[0]) != fleet.ControlPlane {
		return nil, fleet.Errorf(fleet.Refused, "cluster %s: no control plane is reachable, and only they have its secrets", n.Name).
			WithHint("check that the manager can reach port 50000 on its control planes")
	}

	if err := ad.buildCluster(ctx, n.Name); err != nil {
		return nil, err
	}
	if err := ad.detectSchematics(ctx); err != nil {
		return nil, err
	}
	if err := ad.buildServers(ctx, roleOf); err != nil {
		return nil, err
	}
	if err := ad.detectConfigForms(); err != nil {
		return nil, err
	}
	if err := ad.detectPrivateNetwork(ctx); err != nil {
		return nil, err
	}
	return ad, ad.noteMatchingRules(ctx)
}

// buildCluster builds the cluster record from the first control plane.
func (ad *adoption) buildCluster(ctx context.Context, name string) error {
	first := ad.nodes[0]
	info, err := extract.ReadCluster(first.Config)
	if err != nil {
		return err
	}
	bundle, err := ad.m.ExtractSecrets(first.Config)
	if err != nil {
		return err
	}
	if err := checkClusterIsNew(ctx, ad.m, name, bundle); err != nil {
		return err
	}

	c, err := ad.m.BuildCluster(ctx, client.NewCluster{Name: name, Endpoint: info.Endpoint, TalosVersion: ad.mostCommonTalos(), KubernetesVersion: info.Kubernetes, Secrets: string(bundle)}, ad.m.Now())
	if err != nil {
		return err
	}
	issuer, err := machineconfig.ServiceAccountIssuer(first.Config)
	if err != nil {
		return err
	}
	if issuer != strings.TrimSuffix(c.Endpoint, "/") {
		c.Issuer = issuer
	}
	ad.Cluster = c
	return detectConfigForm(&ad.Cluster, first.Config)
}

// checkClusterIsNew fails if a stored cluster has the same secrets or name.
func checkClusterIsNew(ctx context.Context, m *manage.Manager, name string, bundle []byte) error {
	all, err := m.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	for _, c := range all {
		same, err := machineconfig.SameCluster(c.Secrets, bundle)
		switch {
		case err != nil:
			return err
		case same:
			return fleet.Errorf(fleet.Conflict, "this cluster is already managed as %s", c.Name).WithHint("adopt its other nodes: %s", fleet.Command("cluster adopt", c.Name))
		case c.Name == name:
			return fleet.Errorf(fleet.Conflict, "another cluster named %s already exists", name).WithHint("choose another name")
		}
	}
	return nil
}

func (ad *adoption) mostCommonTalos() (version string) {
	count := map[string]int{}
	for _, n := range ad.nodes {
		if count[n.Talos]++; count[n.Talos] > count[version] {
			version = n.Talos
		}
	}
	return version
}

// buildServers builds the server records as they will be after the adoption.
func (ad *adoption) buildServers(ctx context.Context, roleOf func(FoundNode) fleet.Role) error {
	for i, n := range ad.nodes {
		s := n.Server
		if s.ID != "" {
			if err := checkServerFree(s); err != nil {
				return err
			}
		}
		if s.ID == "" {
			if err := ad.newServer(ctx, &s, n); err != nil {
				return err
			}
		}
		info, err := extract.ReadCluster(n.Config)
		if err != nil {
			return err
		}
		s.Assignment = fleet.Assignment{ClusterID: ad.Cluster.ID, Role: roleOf(n), Hostname: n.Hostname, InstallDisk: n.Disk, SchematicID: ad.Servers[i].Assignment.SchematicID}
		s.State, s.StateReason, s.LastNodeUUID, s.TalosVersion, s.KubernetesVersion = fleet.Configured, "", n.UUID, n.Talos, cmp.Or(info.Kubernetes, ad.Cluster.KubernetesVersion)
		ad.Servers[i] = s
	}
	ad.Cluster.BootstrapServerID, ad.Cluster.BootstrappedAt = ad.Servers[0].ID, ad.m.Now()
	return nil
}

// checkServerFree fails if s belongs to a cluster or is busy.
func checkServerFree(s fleet.Server) error {
	switch {
	case s.Assignment.Assigned():
		return fleet.Errorf(fleet.Refused, "server %s belongs to another cluster", s.Name).WithHint("detach it first: %s", fleet.UnassignCommand(s.Ref()))
	case s.State != fleet.Known && s.State != fleet.Broken:
		return fleet.Errorf(fleet.Conflict, "server %s is %s", s.Name, s.State).WithHint("wait for its operation, or cancel it")
	}
	return nil
}

// newServer builds the record for a server that no account lists.
func (ad *adoption) newServer(ctx context.Context, s *fleet.Server, n FoundNode) error {
	all, err := ad.m.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}
	name, _, _ := strings.Cut(n.Hostname, ".")
	isTaken := func(name string) bool {
		hasName := func(o fleet.Server) bool { return o.Name == name }
		return slices.ContainsFunc(all, hasName) || slices.ContainsFunc(ad.Servers, hasName)
	}
	if isTaken(name) {
		name += "-" + ad.Cluster.Name
	}
	if err := fleet.CheckName("server", name); err != nil {
		return err
	}
	server, _, err := manage.BuildServer(client.NewServer{Name: name, Address: s.Address(), Architecture: string(s.Architecture)})
	if err != nil {
		return err
	}
	if ad.account.ID == "" {
		if err := ad.loadManualAccount(ctx); err != nil {
			return err
		}
	}
	server.ID, server.AccountID, server.CreatedAt = fleet.NewID(), ad.account.ID, ad.m.Now()
	*s = server
	return nil
}

func (ad *adoption) loadManualAccount(ctx context.Context) error {
	a, err := ad.m.Store.Account(ctx, fleet.ManualAccount)
	if fleet.KindOf(err) == fleet.NotFound {
		a, err, ad.newAccount = fleet.Account{ID: fleet.NewID(), Name: fleet.ManualAccount, Provider: fleet.Manual, CreatedAt: ad.m.Now()}, nil, true
	}
	if err == nil && a.Provider != fleet.Manual {
		return fleet.Errorf(fleet.Conflict, "account %s uses provider %s, but that name is needed for servers that no account lists", a.Name, a.Provider).WithHint("use another name for that account")
	}
	ad.account = a
	return err
}

// noteMatchingRules adds a note for each node that existing rules would label or taint.
func (ad *adoption) noteMatchingRules(ctx context.Context) error {
	rules, err := ad.m.Store.Rules(ctx, ad.Cluster.ID)
	for _, s := range ad.Servers {
		labels, taints := fleet.LabelsAndTaintsFor(&s, nil, rules)
		if len(labels)+len(taints) == 0 {
			continue
		}
		var all []string
		for key, value := range labels {
			all = append(all, "label "+key+"="+value)
		}
		for _, t := range taints {
			all = append(all, "taint "+t.String())
		}
		slices.Sort(all)
		ad.notes = append(ad.notes, "node "+s.Hostname()+" will get "+strings.Join(all, ", ")+", as set by your rules")
	}
	return err
}

func (ad *adoption) write(ctx context.Context, e *store.Edit, actor string) error {
	if ad.newAccount {
		if err := e.CreateAccount(ctx, ad.account); err != nil {
			return err
		}
	}
	for _, s := range ad.schematics {
		if err := e.CreateSchematic(ctx, s); err != nil {
			return err
		}
	}
	c, err := e.CreateCluster(ctx, ad.Cluster)
	if err != nil {
		return err
	}
	for i, s := range ad.Servers {
		if err := ad.writeServer(ctx, e, actor, ad.nodes[i].Server, s); err != nil {
			return err
		}
	}

	for _, l := range ad.layers {
		edit := store.LayerEdit{Scope: l.Scope, OwnerID: l.OwnerID, Contents: l.Contents, Actor: actor, Reason: "adopted from running nodes", Verb: store.VerbSave}
		if _, err := e.SaveLayer(ctx, edit); err != nil {
			return err
		}
	}
	return e.Audit(ctx, actor, "cluster.adopt", "cluster", c.ID, "adopted "+c.Name+" at "+c.Endpoint+", which runs Talos "+c.TalosVersion+" and Kubernetes "+c.KubernetesVersion)
}

func (ad *adoption) writeServer(ctx context.Context, e *store.Edit, actor string, old, s fleet.Server) error {
	from := old.State
	if old.ID == "" {
		from = fleet.Known
		if _, err := e.AddServer(ctx, s); err != nil {
			return err
		}
	}
	if _, err := e.Assign(ctx, s.ID, s.Assignment); err != nil {
		return err
	}
	if err := e.SetStateWithReason(ctx, s.ID, from, s.State, ""); err != nil {
		return err
	}
	if err := e.SetAdoptedNode(ctx, s); err != nil {
		return err
	}
	return e.Audit(ctx, actor, "server.adopt", "server", s.ID, s.Name+" runs Talos "+s.TalosVersion+" as "+string(s.Assignment.Role)+" of "+ad.Cluster.Name+" and was adopted")
}
