package gitops

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *applier) stageServers(ctx context.Context, docs []fleetfile.Server) {
	finder := &serverFinder{names: a.after.serverNames(), addresses: map[string]string{}}
	for _, s := range a.after.servers {
		if s.MissingAt.IsZero() {
			finder.addAddresses(s)
		}
	}

	first := len(a.writes)
	stageEach(ctx, a, docs, func(ctx context.Context, doc fleetfile.Server) (string, error) {
		s, err := a.findServer(ctx, finder, doc)
		if err != nil {
			return "", err
		}
		return s.ID, a.stageServer(ctx, s, doc)
	})
	if len(a.writes) > first {
		a.writes = slices.Insert(a.writes, first, fileWrite{do: a.releaseNames})
	}

	a.checkPrivateAddresses()
}

// refuseRenamedClusters reports whether the files put all servers of a cluster that they lack into a new one. That would be another
// cluster with other secrets.
func (a *applier) refuseRenamedClusters(docs []fleetfile.Server) (refused bool) {
	names := a.after.serverNames()
	targets := map[string]string{} // names of clusters, by server ID
	for _, doc := range docs {
		if ids := names.ids[doc.Name]; len(ids) == 1 {
			targets[ids[0]] = doc.Cluster
		}
	}
	moves := map[string]map[string]bool{} // the targets of each cluster's servers
	for id, s := range a.before.servers {
		from := s.Assignment.ClusterID
		if moves[from] == nil {
			moves[from] = map[string]bool{}
		}
		moves[from][targets[id]] = true
	}

	for _, id := range slices.Sorted(maps.Keys(a.before.Clusters)) {
		if _, inFiles := a.sources[id]; inFiles || len(moves[id]) != 1 {
			continue
		}
		old := a.before.Clusters[id]
		if c, ok := a.findCluster(slices.Collect(maps.Keys(moves[id]))[0]); ok && a.before.Clusters[c.ID].ID == "" {
			refused = true
			a.refuse(a.sources[c.ID].At("name"), fleet.Errorf(fleet.Refused, "cluster %s is new, but has all servers of cluster %s: clusters cannot be renamed", c.Name, old.Name).
				WithHint("name it %s. For a new cluster on the same servers, detach them from the old one first", old.Name))
		}
	}
	return refused
}

func (a *applier) stageServer(ctx context.Context, s fleet.Server, doc fleetfile.Server) error {
	to, err := a.assignmentOf(s, doc)
	if err != nil {
		return err
	}
	if err := a.stageAssignment(ctx, s, to); err != nil {
		return err
	}
	if rest := field.Convert[fleet.Assignment](doc); !to.Assigned() && (rest != fleet.Assignment{} || doc.Config+doc.Schematic != "") {
		return fleet.Errorf(fleet.Invalid, "server %s has cluster settings but no cluster", s.Name).WithHint("add the cluster field, or remove the other fields")
	}
	if err := a.stageDocumentPrice(s, doc); err != nil {
		return err
	}
	return a.stageLayer(ctx, doc.Name, fileLayer{fleet.ScopeServer, s.ID, ""}, doc.Layer)
}

// assignmentOf returns the assignment that a document describes. If it leaves out what an install has settled, that stays.
func (a *applier) assignmentOf(s fleet.Server, doc fleetfile.Server) (to fleet.Assignment, err error) {
	clusterID, err := a.clusterID("cluster", doc.Cluster)
	if err != nil || clusterID == "" {
		return to, err
	}
	configID, schematicID, err := a.configAndSchematicIDs(doc.Config, doc.Schematic)
	if err != nil {
		return to, err
	}
	configID, schematicID = a.inheritFromPool(s, configID, schematicID)

	pinned := s.State != fleet.Known // an install stores the disk and the node name
	from, change := s.Assignment, field.Convert[client.AssignmentChange](doc)
	staysInCloudNetwork := from.ClusterID == clusterID && a.after.Clusters[clusterID].CloudNetwork != ""
	change.Cluster, change.Config, change.Schematic = &clusterID, &configID, &schematicID
	for _, f := range []struct {
		to            **string
		given, stored string
		settled       bool
	}{
		{&change.Role, doc.Role, string(from.Role), s.IsNode()},
		{&change.Hostname, doc.Hostname, from.Hostname, pinned},
		{&change.InstallDisk, doc.InstallDisk, from.InstallDisk, pinned},
		{&change.EphemeralDisk, doc.EphemeralDisk, from.EphemeralDisk, s.IsNode()},
		{&change.PrivateIP, doc.PrivateIP, from.PrivateIP, staysInCloudNetwork},
	} {
		if *f.to = &f.given; f.given == "" && f.settled {
			*f.to = &f.stored
		}
	}
	change.DiskPolicy = &doc.DiskPolicy
	if to, err = manage.ApplyAssignmentChange(a.after.Records, s, change); err != nil {
		return to, err
	}

	after := s
	after.Assignment = to
	if after.Hostname() == s.Hostname() && from.Assigned() {
		to.Hostname = from.Hostname
	}

	// An install replaces a rule with the disk that it chose. That is no difference from a file that still has the rule.
	chosen := s.IsNode() || s.State == fleet.Installing || pinned && after.InstallDisk() == s.InstallDisk()
	if doc.InstallDisk == from.InstallDisk || chosen && strings.HasPrefix(doc.InstallDisk, fleet.DiskRulePrefix) {
		to.InstallDisk = from.InstallDisk
	}
	return to, nil
}

// stageAssignment checks and stages a server's assignment, which may be the zero one.
func (a *applier) stageAssignment(ctx context.Context, s fleet.Server, to fleet.Assignment) error {
	from, after := s.Assignment, s
	if to == from {
		return nil
	}
	after.Assignment = to

	if to.Assigned() {
		if err := manage.CheckAssignment(s, to, a.after.Clusters[to.ClusterID]); err != nil {
			return fleetfile.AtField(firstChangedField(from, to), err)
		}
	}
	running := s
	if s.IsUnadopted() && to.ClusterID != from.ClusterID {
		running.State = fleet.Configured
	}
	if err := manage.CheckNodeCanChange(running, after, a.before.Clusters[from.ClusterID]); err != nil {
		return fleetfile.AtField(firstChangedField(from, to), fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("if that is a mistake, restore the old value. Otherwise, %s", fleet.AdviceOf(err)))
	}
	if from.Assigned() {
		if err := a.m.CheckNotInstalling(ctx, s); err != nil {
			return err
		}
		if err := a.m.CheckControlPlaneRemoval(ctx, s, to, false); err != nil {
			return err
		}
		if err := a.m.CheckStaysUnderApproval(ctx, s, to); err != nil {
			return err
		}
	}

	a.after.servers[s.ID] = after
	if !to.Assigned() { // its patches may be wrong in the next cluster
		a.after.SetContents(fleet.ScopeServer, s.ID, fleet.Contents{})
	}
	a.addWrite(func(ctx context.Context, e *store.Edit) error {
		if !to.Assigned() {
			if _, err := e.SaveLayer(ctx, store.LayerEdit{Scope: fleet.ScopeServer, OwnerID: s.ID, Verb: store.VerbDiscard, Actor: a.actor}); err != nil {
				return err
			}
		}
		_, err := a.m.WriteAssignment(ctx, e, a.actor, s, to)
		return err
	})
	return nil
}

// probeNewClusters finds out whether the control planes of clusters from files already run, so that the status never
// advises installing them. Package reconcile probes the workers later.
func (a *applier) probeNewClusters(ctx context.Context) {
	var probes panics.WaitGroup
	for _, s := range a.after.servers {
		_, existed := a.before.Clusters[s.Assignment.ClusterID]
		if a.imported == nil && !existed && s.Assignment.Role == fleet.ControlPlane {
			probes.Go(func() {
				if saved, err := a.m.Store.Server(ctx, s.ID); err == nil {
					a.m.ProbeNewlyAssigned(ctx, saved)
				}
			})
		}
	}
	probes.Wait()
}

// firstChangedField returns the field to blame for a refused change of an assignment, or "" for a new assignment.
func firstChangedField(from, to fleet.Assignment) string {
	switch {
	case !from.Assigned():
		return ""
	case from.ClusterID != to.ClusterID:
		return "cluster"
	}
	old := field.Of(field.Convert[fleetfile.Server](from))
	for i, f := range field.Of(field.Convert[fleetfile.Server](to)) {
		if f.Display() != old[i].Display() {
			return f.Name
		}
	}
	return ""
}

// pruneAssignment takes a server out of its cluster, and removes its patches and a price that came from files.
func (a *applier) pruneAssignment(ctx context.Context, s fleet.Server) error {
	if s.IsNode() || s.IsUnadopted() {
		return fleet.Errorf(fleet.Refused, "it is a running node").WithHint("%s", keepHint)
	}
	if err := a.stageAssignment(ctx, s, fleet.Assignment{}); err != nil {
		return err
	}
	a.after.SetContents(fleet.ScopeServer, s.ID, fleet.Contents{})
	if _, wasInFiles := a.before.parts[s.ID][pricePart]; wasInFiles {
		a.stagePrice(s.ID, "")
	}
	return nil
}

// checkNoNewInstall returns store.ErrStale if an install has begun on a server whose assignment changes. The version of the records
// does not count installs.
func (a *applier) checkNoNewInstall(ctx context.Context) error {
	installs, err := a.m.Store.Operations(ctx, store.OperationFilter{Kind: verb.Install.Kind, Active: true})
	for _, o := range installs {
		if from := a.before.servers[o.ServerID].Assignment; from.Assigned() && from != a.after.servers[o.ServerID].Assignment {
			return store.ErrStale
		}
	}
	return err
}

// releaseNames frees the node names and private addresses that servers give up, so that others can take them in the same apply.
func (a *applier) releaseNames(ctx context.Context, e *store.Edit) error {
	for _, id := range slices.Sorted(maps.Keys(a.before.servers)) {
		old, s := a.before.servers[id], a.after.servers[id]
		from, to := old.Assignment, s.Assignment
		if !from.Assigned() || from.ClusterID == to.ClusterID && from.PrivateIP == to.PrivateIP && old.Hostname() == s.Hostname() {
			continue
		}
		from.Hostname, from.PrivateIP = id, ""
		if _, err := e.Assign(ctx, id, from); err != nil {
			return err
		}
	}
	return nil
}

// checkPrivateAddresses refuses a new private network that leaves out the address of a server.
func (a *applier) checkPrivateAddresses() {
	for _, id := range slices.Sorted(maps.Keys(a.after.servers)) {
		s := a.after.servers[id]
		c := a.after.Clusters[s.Assignment.ClusterID]
		if c.PrivateNetwork == a.before.Clusters[c.ID].PrivateNetwork || s.Assignment != a.before.servers[id].Assignment {
			continue
		}
		if err := manage.CheckPrivateIP(s, s.Assignment.PrivateIP, c); err != nil {
			a.refuse(a.sources[c.ID].At("privateNetwork"), err)
		}
	}
}

// pricePart is the field of a server's price in files.
const pricePart = "monthlyPrice"

// stageDocumentPrice stages the price in a server's document. A price that no file ever had stays.
func (a *applier) stageDocumentPrice(s fleet.Server, doc fleetfile.Server) error {
	price, err := manage.ParseServerPrice(s, doc.MonthlyPrice)
	switch {
	case err != nil:
		return fleetfile.AtField(pricePart, err)
	case doc.MonthlyPrice != "":
		a.claimPart(s.ID, pricePart, false)
	case s.MonthlyPrice == "" || a.keepsPart(s.ID, doc.Name, pricePart):
		return nil
	}
	a.stagePrice(s.ID, price)
	return nil
}

func (a *applier) stagePrice(serverID, price string) {
	s := a.after.servers[serverID]
	if s.MonthlyPrice == price {
		return
	}
	s.MonthlyPrice = price
	a.after.servers[s.ID] = s
	a.addWrite(func(ctx context.Context, e *store.Edit) error { return manage.WriteServerPrice(ctx, e, a.actor, s) })
}
