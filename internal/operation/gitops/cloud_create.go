package gitops

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// stageCreation orders the first control planes of a cluster that has never run, unless it has some or a predecessor.
func (a *applier) stageCreation(
	ctx context.Context, doc fleetfile.Cluster, account fleet.Account, spec fleet.ClusterSpec, docs fleetfile.Fleet,
) error {
	c, _ := a.findCluster(doc.Name)
	orders, err := a.m.Store.Orders(ctx, store.OrderFilter{ClusterID: c.ID, Open: true})
	if err != nil {
		return err
	}
	if slices.ContainsFunc(orders, func(o fleet.Order) bool { return o.Role == fleet.ControlPlane && !cloud.IsUnfilled(o) }) {
		if old := a.before.specs[c.ID]; old.Exists() && !spec.Equal(old) {
			return fleet.Errorf(fleet.Conflict, "cluster %s is still being created", c.Name).
				WithHint("change its control planes once it runs. To follow it: %s", fleet.Command("up", c.Name))
		}
		active, err := a.m.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.Order.Kind, Active: true})
		for _, op := range active { // a repeated apply waits for it, too
			a.plan.Operations = append(a.plan.Operations, op.ID)
		}
		return err
	}

	project, catalog, err := a.orders.OpenProject(ctx, account)
	if err != nil {
		return err
	}
	planes := spec.ControlPlanes
	predecessor, err := project.FindPredecessor(ctx, c, poolPrefixes(docs, c.Name))
	setup := setupOf(doc, hasWorkers(docs, c.Name))
	_, exists := a.before.Clusters[c.ID]
	switch {
	case err != nil:
		return err
	case len(predecessor.Names()) > 0:
		if isFromBackup := slices.ContainsFunc(a.request.Backups, isBackupOf(c)); isFromBackup && !exists {
			if err := a.addRecipes(c, setup); err != nil {
				return err
			}
		}
		return a.stagePredecessor(ctx, doc, account, spec, predecessor)
	case len(a.after.controlPlanesOf(c.ID)) > 0:
		a.warn("cloud", fleet.Errorf(fleet.Invalid, "cluster %s has assigned control planes, so none is ordered until it runs", c.Name).
			WithHint("install or adopt them, and apply the files again"))
		return nil
	}
	if _, err := cloud.HighestPrice(catalog, planes.Type, planes.Locations...); err != nil { // it names the field
		return err
	}

	n := client.NewServers{
		Type: planes.Type, Locations: planes.Locations, ControlPlanes: planes.Count,
		CreateNetwork: spec.CreateNetwork, CreateLoadBalancer: spec.CreateLoadBalancer,
	}
	if !exists {
		if err := a.addRecipes(c, setup); err != nil {
			return err
		}
	}
	q, err := a.orders.QuoteFor(ctx, c, account, n)
	if err == nil {
		a.addCreation(doc, q, planes.Count)
	}
	return err
}

func (a *applier) addCreation(doc fleetfile.Cluster, q *cloud.Quote, count int) {
	c := q.LinkedCluster()
	a.after.Clusters[c.ID] = c
	a.creations = append(a.creations, creation{c.ID, q})
	a.importedClusters = slices.DeleteFunc(a.importedClusters, func(name string) bool { return name == c.Name })

	plan := *q.Plan
	plan.Summary = "Cluster " + c.Name + " is created with " + fleet.FormatCount(count, "control plane") + "."
	plan.Warnings = slices.Concat(plan.Warnings, clusterspec.Warnings(count, true))
	if doc.Secrets != (fleetfile.Value{}) {
		plan.Warnings = append(plan.Warnings, "It keeps its secrets, but starts with an empty etcd. "+
			"To get its workloads back afterward: "+fleet.Command("cluster recover", c.Name, "--identity", "FILE", "--roll-back").Command)
	}
	a.addResourcePlan(plan)
	a.noteControlPlanes(c, 0, count)
	a.addWrite(func(ctx context.Context, e *store.Edit) error {
		if _, err := a.orders.WriteQuote(ctx, e, a.actor, q, c.ID); err != nil {
			return err
		}
		return cloud.CheckTotal(ctx, e, c, fleet.ControlPlane, count)
	})
}

// isCreating reports whether the files order the first control planes of a cluster.
func (a *applier) isCreating(clusterID string) bool {
	return slices.ContainsFunc(a.creations, func(c creation) bool { return c.clusterID == clusterID })
}

// stagePredecessor buys nothing for a cluster that may still run. With its secrets, the record is prepared for adoption.
func (a *applier) stagePredecessor(
	ctx context.Context, doc fleetfile.Cluster, account fleet.Account, spec fleet.ClusterSpec, p cloudproject.Predecessor,
) error {
	c, _ := a.findCluster(doc.Name)
	found := fmt.Sprintf("account %s has resources of an earlier cluster named %s: %s",
		account.Name, c.Name, fleet.JoinTruncated(p.Names(), 5))
	if _, wasImported := a.before.parts[c.ID]["secrets"]; doc.Secrets == (fleetfile.Value{}) && !wasImported {
		return fleet.Errorf(fleet.Refused, "%s", found).
			WithHint("to adopt or recover it, add its secrets to the files, take them from a backup with --from-backup DIR, "+
				"or import them: %s. For a new cluster, choose another name, or delete them: %s",
				fleet.Command("cluster adopt", c.Name, "--talosconfig", "@FILE"), fleet.Command("account leftovers", account.Name))
	}

	links := a.linker()
	for _, r := range p.Resources {
		var err error
		if r.Kind == provider.Balancer && spec.CreateLoadBalancer && c.LoadBalancer == "" {
			err = links.Link(ctx, &c, &r.ID, nil)
		} else if r.Kind == provider.CloudNetwork && spec.CreateNetwork && c.CloudNetwork == "" {
			err = links.Link(ctx, &c, nil, &r.ID)
			c.PrivateNetwork = cmp.Or(c.PrivateNetwork, c.Cloud.Network.Range)
			a.setVariable(c.ID, fleet.NodeNetworkVariable, c.Cloud.Network.Range)
		}
		if err != nil {
			return err
		}
	}
	if c.Endpoint == fleet.PendingEndpoint { // otherwise, adoption reads it from a node
		c.Endpoint = cmp.Or(c.Cloud.Balancer.Endpoint, c.Endpoint)
	}
	if !reflect.DeepEqual(c, a.after.Clusters[c.ID]) {
		a.after.Clusters[c.ID] = c
		a.addWrite(func(ctx context.Context, e *store.Edit) error { return e.UpdateCluster(ctx, c) })
	}

	restore := fleet.Command("cluster recover", c.Name, "--identity", "FILE", "--predecessor-stopped")
	hint := fleet.Advicef("adopt its nodes after the apply: %s. If they are lost, restore a backup: %s",
		fleet.Command("cluster adopt", c.Name), restore)
	if len(p.ControlPlanes) == 0 {
		hint = fleet.Advicef("its control planes are gone. Restore a backup after the apply: %s", restore)
	}
	a.warn("cloud", fleet.Errorf(fleet.Invalid, "nothing is ordered, because %s", found).WithHint("%s", hint))
	return nil
}

func (a *applier) setVariable(clusterID, name, value string) {
	contents := a.after.Layer(fleet.ScopeCluster, clusterID).Contents
	variables := map[string]string{name: value}
	maps.Copy(variables, contents.Variables)
	contents.Variables = variables
	a.after.SetContents(fleet.ScopeCluster, clusterID, contents)
}

// setupOf returns what a document implies for a new cluster, as the flags of up do.
func setupOf(doc fleetfile.Cluster, hasWorkers bool) client.ClusterSetup {
	setup := client.ClusterSetup{ScheduleOnControlPlanes: !hasWorkers}
	for _, a := range doc.Addons {
		if setup.Addons = append(setup.Addons, a.Name); a.Name == client.AddonCilium {
			setup.CNI = fleet.Cilium
		}
	}
	return setup
}

func isBackupOf(c fleet.Cluster) func(client.BackupIdentity) bool {
	return func(b client.BackupIdentity) bool { return b.Cluster == c.Name }
}

// poolPrefixes returns what the names of a cluster's pool members begin with.
func poolPrefixes(docs fleetfile.Fleet, cluster string) (all []string) {
	for _, g := range docs.WorkerGroups {
		if pool, isIts := strings.CutPrefix(g.Name, cluster+"/"); isIts {
			all = append(all, cluster+"-"+pool)
		}
	}
	return all
}

func hasWorkers(docs fleetfile.Fleet, cluster string) bool {
	isWorker := func(s fleetfile.Server) bool { return s.Cluster == cluster && s.Role != client.ControlPlane }
	return len(poolPrefixes(docs, cluster)) > 0 || slices.ContainsFunc(docs.Servers, isWorker)
}

// addRecipes puts the patches of a setup before the document's, which can override or replace them.
func (a *applier) addRecipes(c fleet.Cluster, setup client.ClusterSetup) error {
	contents := a.after.Layer(fleet.ScopeCluster, c.ID).Contents
	implied, err := manage.RecipePatches(c.ConfigFormVersion(), setup)
	implied = lists.Filter(implied, func(p fleet.Patch) bool { return contents.PatchIndex(p.Name) < 0 })
	contents.Patches = slices.Concat(implied, contents.Patches)
	a.after.SetContents(fleet.ScopeCluster, c.ID, contents)
	return err
}

// impliedParts returns the paths that a Cloud cluster keeps although its document lacks them: what the manager generates,
// and the recipes of its add-ons.
func (a *applier) impliedParts(c fleet.Cluster, doc fleetfile.Cluster) []string {
	if doc.Cloud == nil && !a.before.specs[c.ID].Exists() {
		return nil
	}
	l := fileLayer{fleet.ScopeCluster, c.ID, ""}
	paths := []string{l.variablePath(fleet.NodeNetworkVariable), l.patchPath(machineconfig.FlannelPatch)}
	recipes, _ := manage.RecipePatches(c.ConfigFormVersion(), setupOf(doc, true)) // staging reports a bad version
	return append(paths, lists.Map(recipes, func(p fleet.Patch) string { return l.patchPath(p.Name) })...)
}
