package gitops

import (
	"context"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/store"
)

// An apply removes only what files once had. This file keeps that inventory, and handles the records that the files lack.

const (
	prunedReason = "no longer in the files"
	keepHint     = "restore it in the files, or omit --prune"
)

// claim notes that the current document describes a record.
func (a *applier) claim(kind, name, id string) error {
	if other, taken := a.sources[id]; taken {
		return fleet.Errorf(fleet.Invalid, "this is the same %s as %s at %s", kind, name, other.At("")).WithHint("keep one of the two documents")
	}
	a.sources[id] = a.current
	a.after.parts[id] = map[string]fleet.FilePart{"": {Kind: kind, OwnerID: id, File: a.current.File, Line: a.current.Line}}
	return nil
}

// claimPart notes that the current document has a part of its record.
func (a *applier) claimPart(id, path string, secret bool) {
	p := a.after.parts[id][""]
	p.Part, p.Line, p.Secret = path, a.current.At(path).Line, secret
	a.after.parts[id][path] = p
}

// keepsPart reports whether a part that the current document lacks stays, because no file ever had it. The plan then lists it.
func (a *applier) keepsPart(id, name, path string) bool {
	if slices.Contains(a.implied[id], path) {
		return true
	}
	if _, had := a.before.parts[id][path]; had {
		return false
	}
	a.plan.NotInFiles = append(a.plan.NotInFiles, client.KeptRecord{Kind: a.after.parts[id][""].Kind, Name: name, Part: path})
	return true
}

// diffParts returns the changes to the stored inventory.
func (a *applier) diffParts() (remove, add []fleet.FilePart) {
	for id, parts := range a.before.parts {
		for path, p := range parts {
			if a.after.parts[id][path] != p {
				remove = append(remove, p)
			}
		}
	}
	for id, parts := range a.after.parts {
		for path, p := range parts {
			if a.before.parts[id][path] != p {
				add = append(add, p)
			}
		}
	}
	return remove, add
}

// stageAbsent lists the records that the files lack, and prunes them if that is wanted and an earlier file had them.
func (a *applier) stageAbsent(ctx context.Context) {
	x := a.newExporter(a.after, a.after)
	x.documents(func(id string) bool {
		_, inFiles := a.sources[id]
		return !inFiles && x.isExported(id)
	})

	inventory := a.after.parts
	a.after.parts = map[string]map[string]fleet.FilePart{} // without the records that are gone
	for id := range a.sources {
		a.after.parts[id] = inventory[id]
	}

	a.current = fleetfile.Source{}
	for _, doc := range slices.Backward(slices.SortedFunc(maps.Keys(x.ids), documentID.compare)) { // a record goes before what it refers to
		id := x.ids[doc]
		last, prunable := inventory[id][""]
		if prunable && a.request.Prune {
			err := a.prune(ctx, doc, id)
			if err == nil {
				a.changed[id] = true
				continue
			}
			a.refuse(fleetfile.Position{}, fleet.Errorf(fleet.KindOf(err), "%s %s was in %s and cannot be pruned: %w", doc.kind, doc.name, last.File, err).
				WithHint("%s", fleet.AdviceOf(err)))
		}
		a.after.parts[id] = inventory[id]
		a.plan.NotInFiles = append(a.plan.NotInFiles, client.KeptRecord{Kind: doc.kind, Name: doc.name, Prunable: prunable})
	}
	a.pruneEmptiedAccounts(ctx)
	slices.SortStableFunc(a.plan.NotInFiles, func(a, b client.KeptRecord) int {
		return documentID{a.Kind, a.Name}.compare(documentID{b.Kind, b.Name})
	})
}

// pruneEmptiedAccounts removes the manual accounts that lose their last server and have no document. They came from their servers.
func (a *applier) pruneEmptiedAccounts(ctx context.Context) {
	emptied := map[string]bool{}
	for id, s := range a.before.servers {
		if _, stays := a.after.servers[id]; !stays && s.Provider == fleet.Manual {
			emptied[s.AccountID] = true
		}
	}
	for _, s := range a.after.servers {
		delete(emptied, s.AccountID)
	}
	for _, id := range slices.Sorted(maps.Keys(emptied)) {
		if _, inFiles := a.sources[id]; !inFiles {
			a.changed[id] = a.prune(ctx, documentID{kindAccount, a.before.accounts[id].Name}, id) == nil
		}
	}
}

// prune removes a record. The store refuses to remove one that is still in use.
func (a *applier) prune(ctx context.Context, doc documentID, id string) error {
	remove := func(verb, subject string, do func(*store.Edit, context.Context, string) error) {
		a.addWrite(func(ctx context.Context, e *store.Edit) error {
			if err := do(e, ctx, id); err != nil {
				return err
			}
			return e.Audit(ctx, a.actor, verb, subject, id, "removed "+doc.name+" ("+prunedReason+")")
		})
	}
	if err := a.checkUnused(ctx, doc, id); err != nil {
		return err
	}

	switch doc.kind {
	case kindNotifier:
		delete(a.after.notifiers, id)
		remove("notifier.remove", "notifier", (*store.Edit).RemoveNotifier)
	case kindWorkerGroup:
		return a.pruneGroup(ctx, id)
	case kindRule:
		a.after.rules = slices.DeleteFunc(a.after.rules, func(r fleet.Rule) bool { return r.ID == id })
		remove("rule.delete", "rule", (*store.Edit).RemoveRule)
	case kindServer:
		if err := a.pruneAssignment(ctx, a.after.servers[id]); err != nil || a.after.servers[id].Provider != fleet.Manual {
			return err
		}
		delete(a.after.servers, id)
		remove("server.remove", "server", (*store.Edit).RemoveServer)
	case kindCluster:
		if err := a.m.CheckNoApprovalRequired(ctx, id, "deleting it"); err != nil {
			return err
		}
		delete(a.after.Clusters, id)
		remove("cluster.delete", "cluster", (*store.Edit).RemoveCluster)
	case kindConfig:
		delete(a.after.Configs, id)
		remove("config.delete", "config", (*store.Edit).RemoveConfig)
	case kindSchematic:
		delete(a.after.Schematics, id)
		remove("schematic.delete", "schematic", (*store.Edit).RemoveSchematic)
	case kindAccount:
		delete(a.after.accounts, id)
		maps.DeleteFunc(a.after.servers, func(_ string, s fleet.Server) bool { return s.AccountID == id })
		remove("account.remove", "account", (*store.Edit).RemoveAccount)
	}
	return nil
}

// checkUnused refuses to remove a cluster that runs, and a record that another one needs.
func (a *applier) checkUnused(ctx context.Context, doc documentID, id string) error {
	if doc.kind == kindCluster {
		reason, err := a.inUseReason(ctx, a.before.Clusters[id])
		if err != nil {
			return err
		}
		if reason != "" {
			return fleet.Errorf(fleet.Refused, "%s, and its secrets are required to access its nodes", reason).
				WithHint("%s. To delete it with its servers: %s", keepHint, fleet.Command("down", doc.name))
		}
	}
	if doc.kind == kindServer { // nothing refers to a server, and there may be thousands
		return nil
	}

	var users []string
	for _, s := range a.after.servers {
		_, inFiles := a.sources[s.ID]
		to := s.Assignment
		if to.ClusterID == id || to.ConfigID == id || to.SchematicID == id || s.AccountID == id && (inFiles || to.Assigned() || !a.after.Layer(fleet.ScopeServer, s.ID).Empty()) {
			users = append(users, "server "+s.Name)
		}
	}
	for _, c := range a.after.Clusters {
		_, inFiles := a.sources[c.ID]
		_, wasInFiles := a.before.parts[c.ID][""]
		waits := a.after.policies[c.ID].CanaryCluster == id && (inFiles || !wasInFiles) // not if both are pruned
		if c.ConfigID == id || c.SchematicID == id || a.after.VSwitches[c.VSwitchID].AccountID == id || waits {
			users = append(users, "cluster "+c.Name)
		}
	}
	for clusterID, spec := range a.after.specs {
		if c, stays := a.after.Clusters[clusterID]; stays && spec.AccountID == id {
			users = append(users, "cluster "+c.Name)
		}
	}
	for _, r := range a.after.rules {
		if r.ClusterID == id {
			users = append(users, "rule "+r.Name)
		}
	}
	for _, g := range a.after.groups {
		if g.ClusterID == id || g.AccountID == id || g.ConfigID == id || g.SchematicID == id {
			users = append(users, "node pool "+a.after.groupName(g))
		}
	}
	if len(users) == 0 {
		return nil
	}
	slices.SortFunc(users, fleet.CompareNames)
	return fleet.Errorf(fleet.Refused, "it is used by %s", fleet.JoinTruncated(users, 5)).WithHint("restore it in the files, or change what uses it")
}
